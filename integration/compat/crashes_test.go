package compat_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestReleaseFinishesAJobThatIsMarkedAsCrashedTwice(t *testing.T) {
	t.Parallel()
	const scenario, folder = "job that crashed twice", "v2-after-0acea4b2-job-that-crashed-twice"
	allstores.Each(t, storesWithFixtures(t, folder), func(t *testing.T, store testenv.Name) {
		t.Helper()
		f := readFixture(t, fixturePath(folder, store))
		want := f.Answers[scenario]
		if got := f.answersOf(t, lastRelease, store)[scenario]; got != want || !strings.HasSuffix(got.Answer, "marked: true") {
			t.Errorf("got %+v, want %+v with the mark", got, want)
		}
	})
}
