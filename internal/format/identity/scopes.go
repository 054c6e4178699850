package identity

import "strings"

// SplitScopes splits the stored form of nested scopes into the scopes, outermost first.
func SplitScopes(scope string) []string {
	parts, ok := SplitParts(scope)
	if !ok {
		return nil
	}
	return parts[1:] // the first part is the key space
}

// IsJobScope reports whether scopes belong to an idem.Later job handler.
func IsJobScope(scopes []string) bool { return len(scopes) > 1 && scopes[1] == LaterScope }

// CallerScopes returns the scopes without the name of the function or handler.
func CallerScopes(scopes []string, firstIsName bool) []string {
	switch {
	case IsJobScope(scopes):
		return scopes[2:]
	case firstIsName && len(scopes) > 0:
		return scopes[1:]
	}
	return scopes
}

// MayHaveScopes reports whether a stored scope has any scopes within its key space. It's also true
// for one that's long enough to have been shortened.
func MayHaveScopes(stored string) bool {
	parts, _ := SplitParts(stored)
	return len(parts) > 1 || len(stored) >= maxUnhashedLength
}

// JobScopePart occurs in the stored scope of every job, and of its steps.
var JobScopePart = "," + JoinParts(LaterScope)

// HoldsStepsOfCalls reports whether [driver.ListParams.SkipSteps] applies to a stored scope. It
// doesn't apply to a job's steps, because one of those keeps a dead letter's input.
func HoldsStepsOfCalls(stored string) bool {
	if !strings.HasSuffix(stored, ",0:,") || strings.Contains(stored, JobScopePart) {
		return false
	}
	parts, ok := SplitParts(stored)
	return ok && parts[len(parts)-1] == ""
}
