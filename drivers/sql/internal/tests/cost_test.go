package tests_test

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// docs/reference/performance.md contains these numbers.
func TestNumberOfStatementsPerCallOnSQLite(t *testing.T) {
	t.Parallel()
	none := func(context.Context) error { return nil }
	for name, opts := range map[string][]idemsql.Option{"default": nil, "WithReadFirst": {idemsql.WithReadFirst()}} {
		s, r := record(t, opts...)
		check := func(what, statements string, f func()) {
			t.Helper()
			if got := r.of(f); got != statements {
				t.Errorf("%s: %s sends %q, want %q", name, what, got, statements)
			}
		}
		p := claimOf("pay-1")
		check("a claim", "SELECT INSERT", func() { s.mustClaim(p, driver.DecisionClaimed) })
		check("a renewal", "UPDATE", func() {
			_, err := s.Renew(t.Context(), renewalOf(p, time.Hour))
			testenv.Must(t, err)
		})
		check("completing", "UPDATE", func() { s.mustComplete(p, "x") })
		check("a replay", "SELECT", func() { s.mustClaim(claimOf("pay-1"), driver.DecisionCompleted) })
		q := claimOf("released")
		s.mustClaim(q, driver.DecisionClaimed)
		check("a release", "UPDATE", func() {
			_, err := s.Release(t.Context(), releaseOf(q))
			testenv.Must(t, err)
		})
		check("purging", "DELETE SELECT SELECT", func() {
			_, err := s.Purge(t.Context(), driver.PurgeParams{Limit: 10})
			testenv.Must(t, err)
		})
		check("an ExactlyOnce call", "SELECT BEGIN INSERT INSERT UPDATE COMMIT", func() {
			_, err := s.transact(t.Context(), claimOf("pay-2"), effect("pay-2"))
			testenv.Must(t, err)
		})
		check("its replay", "SELECT", func() {
			_, err := s.transact(t.Context(), claimOf("pay-2"), none)
			testenv.Must(t, err)
		})
		tx := s.db.MustBegin()
		ctx := s.Join(t.Context(), tx)
		check("a call in a joined transaction", "SELECT SAVEPOINT INSERT INSERT UPDATE RELEASE", func() {
			_, err := s.transact(ctx, claimOf("joined"), effect("joined"))
			testenv.Must(t, err)
		})
		check("its duplicate", "SELECT", func() {
			_, err := s.transact(ctx, claimOf("joined"), none)
			testenv.Must(t, err)
		})
		testenv.Must(t, tx.Commit())
	}
}

func TestReplayDoesNotWaitForTheLockOfTheFile(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("done")
	s.mustClaim(p, driver.DecisionClaimed)
	s.mustComplete(p, "x")
	unlock := s.lock()
	defer unlock()
	s.mustClaim(claimOf("done"), driver.DecisionCompleted)
	res, err := s.transact(t.Context(), claimOf("done"), func(context.Context) error { return nil })
	testenv.Must(t, err)
	if res.Claim.Decision != driver.DecisionCompleted {
		t.Errorf("Transact returned %v, want Completed", res.Claim.Decision)
	}
}
