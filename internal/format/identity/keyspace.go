package identity

import (
	"crypto/sha256"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/idem-go/idem/driver"
)

// minKeptLength is how many leading bytes [Shorten] always keeps. They're followed by the rest of a
// character, a tilde, and the hash.
const minKeptLength = driver.MaxKeyPart - 2*sha256.Size - utf8.UTFMax

// KeySpace recognizes the stored scopes of one key space.
type KeySpace struct {
	scope        string // the stored scope of keys without nested scopes
	nestedPrefix string // how the other scopes start, before they're shortened
}

// NewKeySpace returns the key space with the given name.
func NewKeySpace(name string) KeySpace {
	return KeySpace{scope: JoinScope(name), nestedPrefix: AppendPart("", name)}
}

// Contains reports whether the stored scope certainly belongs to the key space.
func (s KeySpace) Contains(scope string) bool {
	return scope == s.scope || strings.HasPrefix(scope, s.nestedPrefix)
}

// MayBeCutOff reports whether the name is so long that a shortened scope may not contain all of it.
func (s KeySpace) MayBeCutOff() bool { return len(s.nestedPrefix) > minKeptLength }

// IsCutOffIn reports whether the stored scope was shortened in the middle of a name that may be the
// key space's.
func (s KeySpace) IsCutOffIn(scope string) bool {
	return s.MayBeCutOff() && len(scope) == driver.MaxKeyPart && !s.Contains(scope) && strings.HasPrefix(scope, s.nestedPrefix[:minKeptLength])
}

// NestedScopes returns the scopes within the key space, outermost first. Unlike [SplitScopes], it
// accepts a shortened scope, whose last element is then what's left of the scope that was cut off,
// followed by the hash.
func (s KeySpace) NestedScopes(scope string) (scopes []string) {
	rest, isNested := strings.CutPrefix(scope, s.nestedPrefix)
	if !isNested {
		return nil
	}

	for rest != "" {
		length, text, found := strings.Cut(rest, ":")
		n, err := strconv.Atoi(length)
		switch {
		case !found || err != nil || n < 0:
			return append(scopes, rest)
		case n >= len(text) || text[n] != ',':
			return append(scopes, text)
		}
		scopes = append(scopes, text[:n])
		rest = text[n+1:]
	}
	return scopes
}
