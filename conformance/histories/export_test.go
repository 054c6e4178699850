package histories

import (
	"testing"

	"github.com/idem-go/idem/driver"
)

// maxRounds ends the search for an event that a faulty driver never produces.
const maxRounds = 100

// CheckUntil checks rounds of concurrent histories on one handle until happened returns true, a history fails, or
// maxRounds have run. It ignores the -histories.count flag, and the caller decides whether a missing event is a failure.
func CheckUntil(t *testing.T, handle driver.Driver, happened func() bool) {
	t.Helper()

	for round := range uint64(maxRounds) {
		search := searchConfig{
			seed:        1 + round*DefaultParallel,
			count:       DefaultParallel,
			parallel:    DefaultParallel,
			maxFailures: maxFailuresShown,
			htmlDir:     *htmlFlag,
		}
		found := search.checkHistories(t, []driver.Driver{handle})
		t.Log(found.summary(search.seed))
		for _, report := range found.reports {
			t.Error(report)
		}
		if found.timedOut > 0 {
			t.Errorf("got %d histories that took too long to check, want none", found.timedOut)
		}
		if t.Failed() || happened() {
			return
		}
	}
}
