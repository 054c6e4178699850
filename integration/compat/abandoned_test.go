package compat_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// Whichever version left a key, the other must continue it within its window, and list and refuse it
// afterward.
func TestRerunWindowHoldsForTheOtherVersionsRecords(t *testing.T) {
	t.Parallel()
	refused := report{Answer: "order-7 is listed for 720h0m0s; unknown, final: true"}
	continued := report{Answer: `"receipt for order-7, first: true", <nil>`}
	want := map[string]report{
		"charge that timed out":                 refused,
		"charge that crashed":                   refused,
		"saga that timed out within its window": continued,
		"saga that crashed within its window":   continued,
	}

	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		for writer, reader := range map[*version]*version{checkout: lastRelease, lastRelease: checkout} {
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
