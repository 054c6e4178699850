package identity

import (
	"reflect"
	"strings"
	"testing"
)

//nolint:paralleltest // AllocsPerRun counts the allocations of every goroutine
func TestSiblingsReuseTheTextOfTheirParentsPath(t *testing.T) {
	const depth = 500
	parent := rootLocation(reflect.TypeFor[int]())
	for range depth {
		parent = parent.field("Parts", false).element(false)
	}

	want := "int" + strings.Repeat(".Parts[]", depth) + ".owner"
	allocations := testing.AllocsPerRun(100, func() {
		if got := parent.field("owner", false).path.String(); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
	if allocations > 2 {
		t.Errorf("got %v allocations, want at most one for the path and one for its text", allocations)
	}
}
