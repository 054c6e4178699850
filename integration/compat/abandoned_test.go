package compat_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// Whichever version left a key, the other must continue it within its window, and list and refuse it
// afterward.
func TestRerunWindowHoldsForTheOtherVersionsRecords(t *testing.T) {
	t.Parallel()
	continued := report{Answer: `"receipt for order-7, first: true", <nil>`}
	listedFor := func(life time.Duration) report {
		return report{Answer: fmt.Sprintf("order-7 is listed for %v; unknown, final: true", life)}
	}
	const day = 24 * time.Hour
	// The last release lets such a record expire with its retention, and shows a claim's century as it is.
	timedOut := map[*version]report{checkout: listedFor(idem.RetainForever), lastRelease: listedFor(30 * day)}
	crashed := map[*version]report{checkout: listedFor(100 * 365 * day), lastRelease: listedFor(30 * day)}

	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		for writer, reader := range map[*version]*version{checkout: lastRelease, lastRelease: checkout} {
			want := map[string]report{
				"charge that timed out":                 timedOut[writer],
				"charge that crashed":                   crashed[writer],
				"saga that timed out within its window": continued,
				"saga that crashed within its window":   continued,
			}
			place := newPlace(t, store)
			played := call[map[string]report](t, writer, "first", place, slices.Collect(maps.Keys(want))...)
			f := dump(t, writer, place) // restoring the records ends the crashed runs' leases
			f.Answers = played

			if got := f.answersOf(t, reader, store); !maps.Equal(got, want) {
				t.Errorf("for the records of the version %q, got %+v,\nwant %+v", writer.commit, got, want)
			}
		}
	})
}
