package idemtest

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

// Plain descriptions, holds, the doctor's owner, and the empty one have no shape that idemtest
// recognizes.
func TestOwnerFormsAreRecognizedByTheirShape(t *testing.T) {
	t.Parallel()

	const process = "process 7 on web-1"
	long := strings.Repeat("a", 2*driver.MaxOwner)

	// form builds the owner from a description. Saving a version drops that description, and must
	// keep all the rest.
	for name, row := range map[string]struct {
		form         func(description string) string
		descriptions []string
	}{
		"call with outer scope": {func(d string) string { return owner.Call(d, true) }, []string{process, long}},
		"step":                  {func(d string) string { return owner.Step(owner.Call(d, false)) }, []string{process, long, ""}},
		"step with outer scope": {func(d string) string { return owner.Step(owner.Call(d, true)) }, []string{process}},
		"requeued job":          {func(string) string { return owner.RequeuedJob }, []string{process}},
		"job":                   {func(string) string { return owner.Job }, []string{process}},
		"former key":            {func(string) string { return owner.FormerKeyMarker }, []string{process}},
		"merged key":            {func(string) string { return owner.MergedKeyMarker }, []string{process}},
	} {
		for _, description := range row.descriptions {
			stored := row.form(description)
			if got, want := ownerNotePattern.FindString(stored), row.form(""); got != want {
				t.Errorf("%s: %q is saved as %q, want %q", name, stored, got, want)
			}
			if got, want := isMovedMarker(stored), owner.IsMarker(stored); got != want {
				t.Errorf("%s: isMovedMarker(%q) = %t, want %t", name, stored, got, want)
			}
		}
	}
}
