package compat_test

import (
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// The last release doesn't list a charge that no one retried, whichever version left it, and neither
// does the checkout if the last release did. Both must still refuse its late retry.
func TestLateRetryOfTheOtherVersionsAbandonedChargeIsRefused(t *testing.T) {
	t.Parallel()
	scenarios := []string{"charge that timed out", "charge that crashed"}
	allstores.Each(t, durableStores, func(t *testing.T, store testenv.Name) {
		t.Helper()
		for writer, reader := range map[*version]*version{checkout: lastRelease, lastRelease: checkout} {
			place := newPlace(t, store)
			played := call[map[string]report](t, writer, "first", place, scenarios...)
			f := dump(t, writer, place) // restoring the records ends the crashed run's lease
			f.Answers = played

			got := f.answersOf(t, reader, store)
			for _, name := range scenarios {
				if want := (report{Answer: "not listed; unknown, final: true"}); got[name] != want {
					t.Errorf("%s, left by the version %q: got %+v, want %+v", name, writer.commit, got[name], want)
				}
			}
		}
	})
}
