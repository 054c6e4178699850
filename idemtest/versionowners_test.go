package idemtest

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
)

// Plain descriptions, holds, the doctor's owner, and the empty one have no shape that idemtest
// recognizes.
func TestOwnerFormsAreRecognizedByTheirShape(t *testing.T) {
	t.Parallel()

	const process = "process 7 on web-1"
	long := strings.Repeat("a", 2*driver.MaxOwner)
	scoped := func(d string) string { return callstate.Owner{Description: d, HasOuterScope: true}.String() }
	step := func(call string) string { return callstate.Owner{Role: callstate.Step, Description: call}.String() }

	// form builds the owner from a description. Saving a version drops that description, and must
	// keep all the rest.
	for name, row := range map[string]struct {
		form         func(description string) string
		descriptions []string
	}{
		"call with outer scope": {func(d string) string { return scoped(d) }, []string{process, long}},
		"step":                  {func(d string) string { return step(d) }, []string{process, long, ""}},
		"step with outer scope": {func(d string) string { return step(scoped(d)) }, []string{process}},
		"requeued job":          {func(string) string { return callstate.RequeuedJob.Owner() }, []string{process}},
		"job":                   {func(string) string { return callstate.Job.Owner() }, []string{process}},
		"former key":            {func(string) string { return callstate.FormerKeyMarker.Owner() }, []string{process}},
		"merged key":            {func(string) string { return callstate.MergedKeyMarker.Owner() }, []string{process}},
	} {
		for _, description := range row.descriptions {
			stored := row.form(description)
			if got, want := callstate.WithoutDescription(stored), row.form(""); got != want {
				t.Errorf("%s: %q is saved as %q, want %q", name, stored, got, want)
			}
			if got, want := isMovedMarker(stored), strings.HasSuffix(name, " key"); got != want {
				t.Errorf("%s: isMovedMarker(%q) = %t, want %t", name, stored, got, want)
			}
		}
	}
}
