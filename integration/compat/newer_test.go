package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
)

func TestReleaseHasNoEffectForRecordsThatItDoesNotWrite(t *testing.T) {
	t.Parallel()
	release := baseline("bab3d10")
	scenarios := []string{"fallback", "saved values", "moved key"}

	allstores.Each(t, release.stores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place := newPlace(t, store)
		first := call[map[string]report](t, checkout, "first", place, scenarios...)
		old := call[map[string]report](t, release, "again", place, scenarios...)
		last := call[map[string]report](t, checkout, "again", place, scenarios...)

		for _, name := range scenarios {
			if first[name].Effects != 1 || old[name].Effects+last[name].Effects != 0 || !strings.Contains(last[name].Answer, "first: true") {
				t.Errorf("%s: got %+v, then %+v from the release, then %+v; want one effect and its receipt", name, first[name], old[name], last[name])
			}
		}
	})
}

func baseline(commit string) *version {
	return baselines[slices.IndexFunc(baselines, func(v *version) bool { return v.commit == commit })]
}

// After a rollback of a deployment, the release gives the answers that it gives for its own
// records.
func TestReleaseFinishesThePayoutsAndFallbacksOfTheCheckout(t *testing.T) {
	t.Parallel()
	release := baseline("5e5d2ed")
	scenarios := []string{"marked failure", "payout after reserve", "payout after commit of reserve", "payout after commit of book"}

	allstores.Each(t, allstores.Databases, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place := newPlace(t, store)
		call[map[string]report](t, checkout, "first", place, scenarios...)
		got := call[map[string]report](t, release, "again", place, scenarios...)

		want := readFixture(t, release, store).Answers
		for _, name := range scenarios {
			if got[name] != want[name] {
				t.Errorf("%s:\n got %+v\nwant %+v", name, got[name], want[name])
			}
		}
	})
}

// The release merges equal scopes, so it cannot answer those requests that the checkout has run.
// All other keys are the same.
func TestInheritedAndFormerKeysRunOnceBesideTheRelease(t *testing.T) {
	t.Parallel()
	release := baseline("5e5d2ed")
	scenarios := []string{"distinct scopes", "repeated scope", "equal scopes", "joined tenant"}

	allstores.Each(t, release.stores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place, effects := newPlace(t, store), map[string]int{}
		old := startLoad(t, release, place, effects, scenarios...)
		old("old")()
		current := startLoad(t, checkout, place, effects, scenarios...)
		current("new")()

		const keys = "old new a b c d e f g h"
		var ofOld, ofCurrent map[string]report
		for range 3 { // in the first race, each version may keep the other from running
			awaitOld := old(keys)
			ofCurrent = current(keys)()
			ofOld = awaitOld()
		}

		for name, got := range ofCurrent {
			_, key, _ := strings.Cut(name, ", ")
			want := report{Answer: fmt.Sprintf(`"receipt for %s, first: false", <nil>`, key)}
			refused := strings.HasPrefix(name, "equal scopes") && key != "old" && ofOld[name] == report{Answer: "in progress, final: false"}
			if effects[name] != 1 || got != want || ofOld[name] != want && !refused {
				t.Errorf("%s: got %d effects, %+v, and %+v from the release; want one effect and %+v", name, effects[name], got, ofOld[name], want)
			}
		}
	})
}
