package idemdynamodb_test

import (
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
)

// The conformance cases on these times run in real time, and moto is often too slow for them to be
// conclusive.
func TestLeasesRetentionAndTombstonesEndExactlyOnTime(t *testing.T) {
	t.Parallel()
	type phase struct {
		decision driver.Decision
		lasts    time.Duration
	}

	for name, c := range map[string]struct {
		write  func(t *testing.T, store *idemdynamodb.Store)
		phases []phase
	}{
		"a lease": {
			func(t *testing.T, store *idemdynamodb.Store) {
				t.Helper()
				claim(t, store, claimOf("key"))
			},
			[]phase{{driver.DecisionInFlight, time.Hour + testSkew}},
		},
		"a renewed lease": {
			func(t *testing.T, store *idemdynamodb.Store) {
				t.Helper()
				p := claimOf("key")
				claim(t, store, p)
				testenv.Must(t, testenv.ErrorOf(store.Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: 3 * day})))
			},
			[]phase{{driver.DecisionInFlight, 3*day + testSkew}},
		},
		"a crash under AtMostOnce": {
			func(t *testing.T, store *idemdynamodb.Store) {
				t.Helper()
				p := atMostOnceClaimOf("key")
				p.Tombstone = 2 * day
				claim(t, store, p)
			},
			[]phase{{driver.DecisionInFlight, time.Hour + testSkew}, {driver.DecisionUncertain, day}, {driver.DecisionExpired, 2 * day}},
		},
		"an outcome": {
			func(t *testing.T, store *idemdynamodb.Store) {
				t.Helper()
				p := claimOf("key")
				claim(t, store, p)
				completion := completionOf(p)
				completion.Tombstone = 2 * day
				complete(t, store, completion)
			},
			[]phase{{driver.DecisionCompleted, day}, {driver.DecisionExpired, 2 * day}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			tab.stopClock()
			c.write(t, tab.open(t))

			other := tab.open(t)
			for _, p := range c.phases {
				wantDecision(t, other, claimOf("key"), p.decision)
				tab.advance(p.lasts - time.Microsecond)
				tab.deleteExpired(t)
				wantDecision(t, other, claimOf("key"), p.decision)
				tab.advance(time.Microsecond)
			}
			claim(t, other, claimOf("key"))
		})
	}
}
