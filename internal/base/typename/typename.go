// Package typename keeps the names of idem's own types from changing when a type moves to another package.
// Those names are stored in outcomes, hashed in fingerprints and in steps' failures, and exported in spans.
package typename

import "strings"

// Root is the import path of package idem.
const Root = "github.com/idem-go/idem"

// movedFrom has a row for each package that declares types for another, which aliases them.
var movedFrom = map[string]string{
	Root + "/internal/api": Root,
}

// Stable returns s, which is an import path or a type's name from package reflect, with the paths that
// idem's types had when they were first stored. A generic type's name includes the paths of its arguments.
func Stable(s string) string {
	if !strings.Contains(s, Root) {
		return s
	}
	for now, first := range movedFrom {
		if s == now {
			return first
		}
		s = strings.ReplaceAll(s, now+".", first+".")
	}
	return s
}
