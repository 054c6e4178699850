package compat_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestEachVersionNoticesTheOthersLostFieldAndKeepsItsEmptyString(t *testing.T) {
	t.Parallel()
	want := map[string]report{
		"result that lacks a field": {Answer: "unreadable"},
		"empty nullable string":     {Answer: "{Text: Valid:true}, <nil>"},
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
