package outcome

import (
	"regexp"
	"slices"
	"strings"
)

// Matches reports whether a stored type name is t's current or former name. It ignores major
// versions in import paths, as well as differences between Go versions.
//
// The name of a list, map, or generic type contains the Go names of its parts, even if they have
// fixed names. A part with a fixed name may therefore have had any Go name when the value was
// stored.
func (t *Type) Matches(stored string) bool {
	if t.Has(stored) {
		return true
	}
	stored = withoutVersions(stored)
	if slices.ContainsFunc(t.Former, func(name string) bool { return withoutVersions(name) == stored }) {
		return true
	}

	parts := make(map[string][]string, len(t.Fixed))
	for part, names := range t.Fixed {
		parts[withoutVersions(TypeName(part))] = names
	}
	return matchTypeNameParts(withoutVersions(t.Name), stored, parts)
}

// matchTypeNameParts compares two names from left to right. parts maps the Go name of each type
// with a fixed name to its other names.
func matchTypeNameParts(own, stored string, parts map[string][]string) bool {
	for own != "" && stored != "" {
		ownPart, storedPart := own[:typeNameLength(own)], stored[:typeNameLength(stored)]
		names, fixed := parts[ownPart]

		switch {
		case ownPart == storedPart && ownPart != "":
		case fixed && slices.ContainsFunc(names, func(name string) bool { return withoutVersions(name) == storedPart }):
		case fixed && strings.Contains(storedPart, ".") && parts[storedPart] == nil: // the part may have been renamed
		default: // compare the next identifier or symbol, which may lead into a generic type's arguments
			ownPart, storedPart = own[:max(identifierLength(own), 1)], stored[:max(identifierLength(stored), 1)]
			if ownPart != storedPart {
				return false
			}
		}
		own, stored = own[len(ownPart):], stored[len(storedPart):]
	}
	return own == stored
}

// identifierLength returns the length of the identifier, with its import path, at the beginning of
// s.
func identifierLength(s string) int {
	if i := strings.IndexAny(s, `[]{}*,; "`); i >= 0 {
		return i
	}
	return len(s)
}

// typeNameLength is like [identifierLength], but includes the arguments of a generic type.
func typeNameLength(s string) int {
	n := identifierLength(s)
	if !strings.Contains(s[:n], ".") || !strings.HasPrefix(s[n:], "[") {
		return n
	}
	for depth := 0; n < len(s); {
		switch s[n] {
		case '[':
			depth++
		case ']':
			depth--
		}
		n++
		if depth == 0 {
			break
		}
	}
	return n
}

var (
	// majorVersionPattern matches a module path's major version suffix. These start at v2, so a
	// directory named v1 doesn't count.
	majorVersionPattern = regexp.MustCompile(`/v(?:[2-9]|[1-9]\d+)([/.])`)
	// localTypeNumberPattern matches the number that the compiler gives a local type in a type
	// argument.
	localTypeNumberPattern = regexp.MustCompile(`·\d+`)
	// gopkgVersionPattern matches the version in a path such as gopkg.in/yaml.v3. Inside the name
	// of a generic type, the compiler escapes its dot.
	gopkgVersionPattern = regexp.MustCompile(`(gopkg\.in/[\w/-]+?)(?:\.|%2e)v\d+`)
)

// movedStandardTypes gives each standard type that became an alias its earlier name, because
// reflection reports the name of the alias's target. TestEveryStandardAliasIsKnown finds the next
// such type.
var movedStandardTypes = strings.NewReplacer(
	"RawMessage = encoding/json/jsontext.Value", "encoding/json.RawMessage", // as an embedded field in a type argument
	"encoding/json/jsontext.Value", "encoding/json.RawMessage", // since Go 1.27
)

// withoutVersions returns a form of name that's the same for all versions of Go and of the type's
// module.
func withoutVersions(name string) string {
	name = localTypeNumberPattern.ReplaceAllString(movedStandardTypes.Replace(name), "")
	return gopkgVersionPattern.ReplaceAllString(majorVersionPattern.ReplaceAllString(name, "$1"), "$1")
}
