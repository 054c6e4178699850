package idemsql

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallThatIsWaitingWhenItsTransactionEndsIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tx := &txContext{callLock: make(chan struct{}, 1)}
		if err := tx.lock(t.Context()); err != nil {
			t.Fatal(err)
		}

		// The function returns while one call is running, and a second call arrives after that.
		blocked, late := make(chan error), make(chan error)
		go func() { blocked <- tx.blockFurtherCalls() }()
		synctest.Wait()
		go func() { late <- tx.lock(t.Context()) }()
		synctest.Wait()
		tx.unlock()

		if err := <-blocked; err != nil {
			t.Errorf("ending the transaction returned %v", err)
		}
		if err := <-late; !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("the late call received %v, want ErrInvalid", err)
		}
		if err := tx.waitForTurn(t.Context()); err != nil {
			t.Errorf("got %v, so the late call would hold up any other that was waiting", err)
		}
	})
}

func TestCallStopsWaitingForAnotherCallInItsTransaction(t *testing.T) {
	t.Parallel()
	for patience, want := range map[time.Duration]error{time.Second: context.DeadlineExceeded, time.Hour: driver.ErrBusy} {
		synctest.Test(t, func(t *testing.T) {
			db := scriptedDatabase(t, PostgreSQL.definition(), nil)
			store := &Store{transactor: transactor{db: db}}
			store.db.dialect = db.dialect
			store.db.pool.handle = db.pool.handle
			tx := &txContext{poolID: db.poolIdentity(), callLock: make(chan struct{}, 1)}
			testenv.Must(t, tx.lock(t.Context()))

			for name, call := range map[string]func(context.Context) error{
				"a job": func(ctx context.Context) error { return testenv.ErrorOf(store.Schedule(ctx, claimOf(1))) },
				"a nested call": func(ctx context.Context) error {
					return testenv.ErrorOf(store.Transact(ctx, driver.TransactParams{Claim: claimOf(1)}, nil))
				},
			} {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				if err := call(tx.setParentContext(ctx)); !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", name, err, want)
				}
				cancel()
			}
			testenv.WantMessage(t, tx.blockFurtherCalls(), "still running")
		})
	}
}

func TestCallThatGetsItsTurnLeavesNoTimeoutRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tx := &txContext{callLock: make(chan struct{}, 1)}
		testenv.Must(t, tx.lock(t.Context()))
		time.AfterFunc(time.Second, tx.unlock)

		ctx := testenv.CountChildren(t.Context())
		if err := tx.lock(ctx); err != nil || ctx.Children() != 0 {
			t.Errorf("got %v and %d running timeouts, want neither", err, ctx.Children())
		}
	})
}
