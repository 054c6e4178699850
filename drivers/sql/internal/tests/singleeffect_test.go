package tests_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/lib/pq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestExactlyOnceFunctionRunsOnceAlthoughItsOutcomeExpiresBeforeTheCommitIsConfirmed(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		retention := 10 * time.Millisecond
		d := faults.Inject(b.Store, func(c faults.Call) faults.CallFault {
			return faults.CallFault{After: c.N == 1, Delay: time.Duration(c.N-1) * 10 * retention}
		})
		fn, runs := pays("paid")
		v, err := idem.Execute(t.Context(), "pay-42", fn, idem.On(exactlyOnceOn(t, d, idem.WithRetention(retention))))
		if v != "paid" || err != nil || *runs != 1 {
			t.Errorf("the call returned %q, %v after %d runs, want one", v, err, *runs)
		}
	})
}

// A function can commit its transaction by accident: MySQL commits implicitly before statements
// such as ALTER TABLE.
func TestFunctionWhoseTransactionWasCommittedDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		op, runs := exactlyOnceOn(t, b.Store), 0
		pay := func(ctx context.Context) error {
			runs++
			tx, _ := idemsql.Tx(ctx)
			testenv.Must(t, b.write("pay-42")(ctx))
			_, err := tx.ExecContext(ctx, "COMMIT")
			testenv.Must(t, err)
			return errors.Join(&mysql.MySQLError{Number: 1213}, &pq.Error{Code: "40P01"}) // a deadlock
		}
		for range 2 {
			err := idem.Do(t.Context(), "pay-42", pay, idem.On(op))
			if !errors.Is(err, idem.ErrOutcomeUnknown) || runs != 1 || b.count("pay-42") != 1 {
				t.Errorf("the call returned %v after %d runs, with %d effects", err, runs, b.count("pay-42"))
			}
		}
		testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded(nil)))
		testenv.Must(t, idem.Do(t.Context(), "pay-42", pay, idem.On(op)))
	})
}

func TestConcurrentDuplicatesAllGetTheOutcome(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		_, err := b.transact(t.Context(), claimOf("pay-42"), b.write("pay-42"))
		testenv.Must(t, err)
		var all sync.WaitGroup
		for range 8 { // each duplicate locks the key for a short time
			other := s.openTable(t, b.path, b.table)
			all.Go(func() {
				for range 25 {
					res, err := other.transact(t.Context(), claimOf("pay-42"), b.write("pay-42"))
					if err != nil || res.Claim.Decision != driver.DecisionCompleted {
						t.Errorf("a duplicate got %v, %v; want Completed", res.Claim.Decision, err)
						return
					}
				}
			})
		}
		all.Wait()
	})
}

func TestSchemasOfOneDatabaseHaveSeparateKeys(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	schema := b.table + "_tenant"
	b.db.MustExec("CREATE SCHEMA " + schema)
	t.Cleanup(func() { b.db.MustExec("DROP SCHEMA " + schema + " CASCADE") })
	db := s.pool(t, b.path+"&search_path="+schema)
	t.Cleanup(func() { _ = db.Close() })
	tenant, err := idemsql.Open(t.Context(), db, idemsql.WithTable(b.table))
	testenv.Must(t, err)
	_, err = b.transact(t.Context(), claimOf("pay-42"), func(context.Context) error {
		res, err := (&testStore{Store: tenant}).transact(t.Context(), claimOf("pay-42"), func(context.Context) error { return nil })
		if err != nil || res.Claim.Decision != driver.DecisionClaimed {
			t.Errorf("the key of the other schema is %v, %v", res.Claim.Decision, err)
		}
		return nil
	})
	testenv.Must(t, err)
}
