package compat_test

import (
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
)

func TestReleaseRunsCallsWithAStoredErrorAndLeavesKeptDeadLetters(t *testing.T) {
	t.Parallel()
	release := baselines[slices.IndexFunc(baselines, func(v *version) bool { return v.commit == "5e5d2ed" })]

	allstores.Each(t, release.stores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place := newPlace(t, store)
		for _, step := range []struct {
			by                   *version
			verb, scenario, want string
		}{
			{checkout, "first", "calls with notes", "stored"},
			{release, "again", "calls with notes", `sent {"id":"waiting","cents":500}`},
			{checkout, "again", "retried dead letter", `"failed", <nil>`},
			{release, "again", "calls with notes", `sent {"id":"dead","cents":700}`},
		} {
			if got := call[map[string]report](t, step.by, step.verb, place, step.scenario)[step.scenario].Answer; got != step.want {
				t.Fatalf("%s: got %q, want %q", step.scenario, got, step.want)
			}
		}
	})
}
