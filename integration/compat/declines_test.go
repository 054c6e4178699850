package compat_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestLastReleaseReplaysAnOperatorsDeclines(t *testing.T) {
	t.Parallel()
	const scenario = "declines from an operator"
	want := report{Answer: "no, refused: true, closed: <nil>; no, refused: false, closed: at ACME"}
	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		place := newPlace(t, store)
		call[map[string]report](t, checkout, "first", place, scenario)
		if got := call[map[string]report](t, lastRelease, "again", place, scenario)[scenario]; got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
