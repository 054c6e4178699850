package compat_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// The release has no lookups and reads no notes, so it treats these calls like its own.
func TestReleaseContinuesCallsWithNotes(t *testing.T) {
	t.Parallel()
	for scenario, want := range map[string]struct{ ofCheckout, ofRelease string }{
		"step that noted its key": {"unknown", "paid"},
		"call that noted its key": {"unknown", "failed"},
		"lookup that timed out":   {"paid; needs a fence: true", "paid; needs a fence: false"},
		"lookup after its window": {"unknown; marked: true", "unknown; marked: true"},
		"lookup in a second run":  {"paid", "paid"},
	} {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			folder := "v2-after-d3fb2c82-" + strings.ReplaceAll(scenario, " ", "-")
			allstores.Each(t, storesWithFixtures(t, folder), func(t *testing.T, store testenv.Name) {
				t.Helper()
				f := readFixture(t, fixturePath(folder, store))
				if got := f.Answers[scenario]; got != (report{Answer: want.ofCheckout}) {
					t.Errorf("the fixture has %+v, want %q", got, want.ofCheckout)
				}
				if got := f.answersOf(t, lastRelease, store)[scenario]; got != (report{Answer: want.ofRelease}) {
					t.Errorf("got %+v, want %q", got, want.ofRelease)
				}
			})
		})
	}
}

// The release doesn't record the steps that it begins, whether it ran all of a call or only a part.
func TestFailureDoesNotHideAStepThatTheReleaseBegan(t *testing.T) {
	t.Parallel()
	const scenario = "check before a charge"
	for name, versions := range map[string][]*version{"alone": {lastRelease}, "in a rolling deployment": {checkout, lastRelease, checkout}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
				t.Helper()
				place := newPlace(t, store)
				for _, v := range versions {
					played := "timeout before a charge"
					if v == lastRelease {
						played = scenario
					}
					call[map[string]report](t, v, "first", place, played)
				}
				if got := call[map[string]report](t, checkout, "again", place, scenario)[scenario]; got != (report{Answer: "unknown"}) {
					t.Errorf("got %+v, want an unknown outcome", got)
				}
			})
		})
	}
}
