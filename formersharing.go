package idem

import (
	"slices"
	"strings"
	"unicode"

	"github.com/idem-go/idem/internal/firstformat"
	"github.com/idem-go/idem/internal/identity"
)

// sharing says whether a former key tells apart the callers that the present one does.
type sharing uint8

const (
	exclusive     sharing = iota // it does
	perhapsShared                // it has the text of each scope of the caller, but that may be by chance
	shared                       // it lacks a scope of the caller
	mergedScopes                 // it has only one of equal scopes; see [request.mergedAddress]
)

// sharingOf returns the sharing of the former address that f has returned for present. The last n scopes of present
// identify the caller.
func (f formerKeyFunc) sharingOf(present, former firstformat.Address, n int) sharing {
	var inKey []int // the indexes of the scopes that are not among the former ones
	unmatched := slices.Clone(former.Scopes)
	for i := len(present.Scopes) - n; i < len(present.Scopes); i++ {
		scope := present.Scopes[i]
		switch at := slices.Index(unmatched, scope); {
		case at >= 0:
			unmatched = slices.Delete(unmatched, at, at+1)
		case former.Key != present.Key && strings.Contains(former.Key, scope), slices.Contains(former.Scopes, scope):
			inKey = append(inKey, i)
		default:
			return shared
		}
	}

	if len(inKey) == 0 || isJoined(former.Key, present, inKey) {
		return exclusive
	}
	for _, i := range inKey {
		if !f.putsIntoKey(present, former, i) {
			return perhapsShared
		}
	}
	return exclusive
}

// putsIntoKey reports whether the former key follows the scope with the index i, if that is changed.
func (f formerKeyFunc) putsIntoKey(present, former firstformat.Address, i int) bool {
	present.Scopes = slices.Clone(present.Scopes)
	present.Scopes[i] += "0"
	other, err := f.addressOf(present)
	return err == nil && other.Key != former.Key && strings.Contains(other.Key, present.Scopes[i])
}

// isJoined reports whether a former key consists of the present key, the scopes with the given indexes, and separators.
// A function that returns such a key may have taken the scopes from variables of the program.
func isJoined(formerKey string, present firstformat.Address, indexes []int) bool {
	if parts, ok := identity.SplitParts(formerKey); ok {
		formerKey = strings.Join(parts, ":")
	}
	rest, ok := strings.CutSuffix(formerKey, present.Key)
	if !ok {
		rest, ok = strings.CutPrefix(formerKey, present.Key)
	}

	for _, i := range indexes {
		before, after, found := strings.Cut(rest, present.Scopes[i])
		rest = before + after
		ok = ok && found
	}
	return ok && rest != "" && !strings.ContainsFunc(rest, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) })
}
