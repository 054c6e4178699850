package compat_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestHonestRetryIsReplayedWhicheverVersionStoredItsFingerprint(t *testing.T) {
	t.Parallel()
	replayed := report{Answer: `202 "sub-1" receipt for order-7, first: true; another request: 422`}
	want := map[string]report{"password": replayed, "compressed request": replayed, "own header": replayed}

	for name, c := range map[string]struct{ first, retry *version }{
		"the release receives the request": {lastRelease, checkout},
		"the release receives the retry":   {checkout, lastRelease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
				t.Helper()
				place, scenarios := newPlace(t, store), slices.Collect(maps.Keys(want))
				call[map[string]report](t, c.first, "first", place, scenarios...)
				if got := call[map[string]report](t, c.retry, "again", place, scenarios...); !maps.Equal(got, want) {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestTimeoutOrJobWithAPasswordNeverRunsTwiceDuringARollingDeployment(t *testing.T) {
	t.Parallel()
	const timeout, job = "timeout response", "job with a password"
	for name, c := range map[string]struct{ first, retry *version }{
		"the release receives the request": {lastRelease, checkout},
		"the release receives the retry":   {checkout, lastRelease},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
				t.Helper()
				place := newPlace(t, store)
				want := map[string]report{timeout: {Answer: "504  receipt for order-7, first: true"}, job: {Answer: "<nil>; another job is a mismatch: true"}}
				call[map[string]report](t, c.first, "first", place, timeout, job)
				if got := call[map[string]report](t, c.retry, "again", place, timeout, job); !maps.Equal(got, want) {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		})
	}
}
