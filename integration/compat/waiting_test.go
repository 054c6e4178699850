package compat_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestReleaseFinishesWorkThatWaitsWithoutRepeatingIt(t *testing.T) {
	t.Parallel()
	const scenario, folder = "work that waits", "v2-after-d3fb2c82-work-that-waits"
	allstores.Each(t, storesWithFixtures(t, folder), func(t *testing.T, store testenv.Name) {
		t.Helper()
		f := readFixture(t, fixturePath(folder, store))
		want := f.Answers[scenario]
		if got := f.answersOf(t, lastRelease, store)[scenario]; got != want || got.Effects > 0 || strings.Contains(got.Answer, "false") {
			t.Errorf("got %+v, want %+v without an effect", got, want)
		}
	})
}
