package compat_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestReleaseFinishesACallThatWasToldToRunNow(t *testing.T) {
	t.Parallel()
	const scenario, folder = "call told to run now", "v2-after-d3fb2c82-call-told-to-run-now"
	allstores.Each(t, storesWithFixtures(t, folder), func(t *testing.T, store testenv.Name) {
		t.Helper()
		f := readFixture(t, fixturePath(folder, store))
		want := f.Answers[scenario]
		if got := f.answersOf(t, lastRelease, store)[scenario]; got != want || !strings.HasSuffix(got.Answer, "marked: true") {
			t.Errorf("got %+v, want %+v with the mark", got, want)
		}
	})
}
