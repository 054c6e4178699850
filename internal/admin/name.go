package admin

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
)

// Name identifies a key in readable form.
type Name struct {
	Operation string   // its key space
	Scopes    []string // the scopes within the key space, outermost first
	Key       string
}

// KeyOf returns the key under which a driver stores the record named n. Long operations, scopes,
// and keys are shortened for storage. KeyOf also accepts the shortened form, because that's what
// [Store.List] returns.
func KeyOf(n Name) driver.Key {
	scope := n.Operation
	if len(n.Scopes) > 0 || !isShortened(scope) {
		scope = identity.JoinScope(scope, n.Scopes...)
	}
	return driver.Key{Scope: scope, ID: StoredID(n.Key)}
}

// StoredID returns the ID under which a key is stored, which is shortened if the key is long.
func StoredID(key string) string {
	if isShortened(key) {
		return key
	}
	return identity.Shorten(key)
}

// NameOf returns the name of a stored key.
func NameOf(k driver.Key) Name {
	n := Name{Operation: k.Scope, Key: k.ID}
	if parts, ok := identity.SplitParts(k.Scope); ok {
		n.Operation, n.Scopes = parts[0], parts[1:]
	}
	return n
}

var hashSuffixPattern = regexp.MustCompile(`~[0-9a-f]{64}$`)

func isShortened(s string) bool {
	return len(s) == driver.MaxKeyPart && hashSuffixPattern.MatchString(s)
}

// keptOf returns what a shortened name has kept of the original.
func keptOf(shortened string) string {
	return strings.TrimRight(shortened[:strings.LastIndexByte(shortened, '~')], "~")
}

// stepGenerationPattern matches the generation that sits between the key and the path in a step's
// ID.
var stepGenerationPattern = regexp.MustCompile(`,1\d:\d{15,},\d+:\d+:`)

// isStepKey reports whether the key belongs to a step. A step's scope is its call's scope followed
// by an empty part, and a call's own scope never has an empty part.
func isStepKey(k driver.Key) bool {
	if !isShortened(k.Scope) {
		parts, ok := identity.SplitParts(k.Scope)
		return ok && len(parts) > 1 && parts[len(parts)-1] == ""
	}

	// The scope was shortened, so its empty last part may have been cut off. That happens only if
	// its first part has about the maximum length.
	length, _, _ := strings.Cut(k.Scope, ":")
	n, _ := strconv.Atoi(length)
	nearlyFull := n+len("256:,0:,") >= driver.MaxKeyPart && n <= driver.MaxKeyPart
	return nearlyFull && (isShortened(k.ID) || stepGenerationPattern.MatchString(k.ID))
}

// belongsToOperation reports whether the scope belongs to the operation.
func belongsToOperation(scope, operation string) bool {
	return scope == operation && isShortened(operation) || scope == identity.JoinScope(operation) ||
		strings.HasPrefix(scope, identity.AppendPart("", operation))
}

// operationOf returns a key's operation, even if the rest of its scope was shortened.
func operationOf(k driver.Key) string {
	length, rest, _ := strings.Cut(k.Scope, ":")
	if n, err := strconv.Atoi(length); err == nil && n > 0 && n < len(rest) && rest[n] == ',' {
		return rest[:n]
	}
	return k.Scope
}
