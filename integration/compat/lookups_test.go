package compat_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestReleaseContinuesCallsWithNotes(t *testing.T) {
	t.Parallel()
	wantReleaseAnswers(t, "d3fb2c82", map[string]answers{
		"step that noted its key": {ofCheckout: "unknown"},
		"call that noted its key": {ofCheckout: "unknown"},
		"lookup that timed out":   {ofCheckout: "paid; needs a fence: true"},
		"lookup after its window": {ofCheckout: "unknown; marked: true"},
		"lookup in a second run":  {ofCheckout: "paid"},
	})
}

type answers struct {
	ofCheckout string
	ofRelease  string // if it differs
}

// wantReleaseAnswers has the release repeat each scenario that was recorded after a commit, without an effect.
func wantReleaseAnswers(t *testing.T, after string, scenarios map[string]answers) {
	t.Helper()
	for scenario, want := range scenarios {
		t.Run(scenario, func(t *testing.T) {
			t.Parallel()
			folder := "v2-after-" + after + "-" + strings.ReplaceAll(scenario, " ", "-")
			allstores.Each(t, storesWithFixtures(t, folder), func(t *testing.T, store testenv.Name) {
				t.Helper()
				f := readFixture(t, fixturePath(folder, store))
				if got := f.Answers[scenario]; got != (report{Answer: want.ofCheckout}) {
					t.Errorf("the fixture has %+v, want %q", got, want.ofCheckout)
				}
				ofRelease := report{Answer: cmp.Or(want.ofRelease, want.ofCheckout)}
				if got := f.answersOf(t, lastRelease, store)[scenario]; got != ofRelease {
					t.Errorf("got %+v, want %+v", got, ofRelease)
				}
			})
		})
	}
}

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
