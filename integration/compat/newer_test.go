package compat_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestReleaseHasNoEffectForRecordsThatItDoesNotWrite(t *testing.T) {
	t.Parallel()
	release := baselines[slices.IndexFunc(baselines, func(v *version) bool { return v.commit == "bab3d10" })]
	scenarios := []string{"fallback", "saved values", "moved key"}

	stores.Each(t, release.stores, func(t *testing.T, store testenv.Name) {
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
