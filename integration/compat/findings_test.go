package compat_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestLastReleaseObeysAReleasedHoldAndReadsATypedCopy(t *testing.T) {
	t.Parallel()
	want := map[string]report{
		"released hold": {Answer: `"ran once more", <nil>`},
		"typed copy":    {Answer: `"int 500", <nil>`},
	}
	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place := newPlace(t, store)
		played := call[map[string]report](t, checkout, "first", place, slices.Collect(maps.Keys(want))...)
		f := dump(t, checkout, place)
		f.Answers = played
		if got := f.answersOf(t, lastRelease, store); !maps.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
