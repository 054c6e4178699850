package identity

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
