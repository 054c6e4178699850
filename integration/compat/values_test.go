package compat_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// The last release ignores the note on a result that lacks a field, and reads an empty nullable
// string as null. The checkout must not take that release's own copies for unreadable either.
func TestLossesOfTheLastReleaseStayTheSameBesideTheCheckout(t *testing.T) {
	t.Parallel()
	want := map[string]report{
		"result that lacks a field": {Answer: "{Receipt:receipt for order-7, first: true cents:0}, <nil>"},
		"empty nullable string":     {Answer: "{Text: Valid:false}, <nil>"},
	}
	scenarios := slices.Collect(maps.Keys(want))

	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		for writer, reader := range map[*version]*version{checkout: lastRelease, lastRelease: checkout} {
			place := newPlace(t, store)
			call[map[string]report](t, writer, "first", place, scenarios...)
			if got := call[map[string]report](t, reader, "again", place, scenarios...); !maps.Equal(got, want) {
				t.Errorf("version %q: got %+v, want %+v", reader.commit, got, want)
			}
		}
	})
}
