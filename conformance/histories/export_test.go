package histories

import (
	"testing"

	"github.com/idem-go/idem/driver"
)

// maxRounds ends the search for an event that a faulty driver never produces.
const maxRounds = 100

// CheckUntil checks rounds of concurrent histories on one handle until happened returns true or a
// history fails. If the event never happens, the test fails. The -histories.count and
// -histories.seed flags don't apply.
func CheckUntil(t *testing.T, handle driver.Driver, event string, happened func() bool) {
	t.Helper()

	for round := range uint64(maxRounds) {
		search := searchConfig{
			seed:        1 + round*DefaultParallel,
			count:       DefaultParallel,
			parallel:    DefaultParallel,
			maxFailures: maxFailuresShown,
			htmlDir:     *htmlFlag,
		}
		search.checkAndReport(t, []driver.Driver{handle})
		if t.Failed() || happened() {
			return
		}
	}
	t.Errorf("got no %s in %d rounds, want at least one", event, maxRounds)
}
