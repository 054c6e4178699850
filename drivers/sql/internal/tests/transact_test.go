package tests_test

import (
	"context"
	sqldriver "database/sql/driver"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var errEffect = errors.New("the effect failed")

// unchanged checks that a failed call left no effect and no record, and that the store still works.
func (b *testStore) unchanged(what, id string) {
	b.t.Helper()
	if n := b.effects(id); n != 0 {
		b.t.Errorf("%s: %d effects are left", what, n)
	}
	if n := b.rows(); n != 0 {
		b.t.Errorf("%s: %d records are left", what, n)
	}
	ran := false
	res, err := b.transact(context.Background(), claimOf(id), func(context.Context) error { ran = true; return errEffect })
	if !errors.Is(err, errEffect) || !ran {
		b.t.Errorf("%s: the next call of the key got %v, %v", what, res.Claim.Decision, err)
	}
	if n := b.db.Stats().InUse; n != 0 {
		b.t.Errorf("%s: %d connections are still in use", what, n)
	}
}

func TestFailedFunctionIsRolledBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.SetMaxOpenConns(1) // so that the next call gets the same connection
	for what, fail := range map[string]func(ctx context.Context) error{
		"an error": func(context.Context) error { return errEffect },
		"a panic":  func(context.Context) error { panic(errEffect) },
		"Goexit":   func(context.Context) error { runtime.Goexit(); return nil },
	} {
		ended := make(chan any, 1)
		go func() {
			exited := true
			var err error
			defer func() {
				if v := recover(); v != nil {
					ended <- v
				} else if exited {
					ended <- errEffect
				} else {
					ended <- err
				}
			}()
			_, err = s.transact(t.Context(), claimOf(what), func(ctx context.Context) error {
				testenv.Must(t, effect(what)(ctx))
				return fail(ctx)
			})
			exited = false
		}()
		if got := <-ended; got != any(errEffect) {
			t.Errorf("%s became %v", what, got)
		}
		s.unchanged(what, what)
	}
}
func TestCancelledFunctionIsRolledBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.SetMaxOpenConns(1)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := s.transact(ctx, claimOf("x"), func(ctx context.Context) error {
		testenv.Must(t, effect("x")(ctx))
		tx, _ := idemsql.Tx(ctx)
		return insertForEver(ctx, tx, cancel)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the call returned %v", err)
	}
	s.unchanged("after the cancellation", "x")
}

func TestCancellationAfterTheFunctionDoesNotRollItBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := s.transact(ctx, claimOf("x"), func(ctx context.Context) error {
		testenv.Must(t, effect("x")(ctx))
		cancel()
		<-ctx.Done()
		return nil
	})
	testenv.Must(t, err)
	if n := s.effects("x"); n != 1 {
		t.Errorf("%d effects, want 1", n)
	}
	s.mustClaim(claimOf("x"), driver.DecisionCompleted)
}

func TestFunctionDoesNotRunIfTheContextHasEnded(t *testing.T) {
	t.Parallel()
	s := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.transact(ctx, claimOf("x"), func(context.Context) error {
		t.Error("the function ran")
		return nil
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the call returned %v", err)
	}
	s.unchanged("after the cancellation", "x")
}

func TestCallFailsIfTheFunctionIgnoresAnInterruptedStatement(t *testing.T) {
	t.Parallel()
	s := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := s.transact(ctx, claimOf("x"), func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		if insertForEver(ctx, tx, cancel) == nil {
			t.Error("the endless statement ended")
		}
		return nil
	})
	if err == nil || errors.Is(err, driver.ErrConflict) || errors.Is(err, driver.ErrUnknown) {
		t.Errorf("the call returned %v, want an error after which the engine does not run the function again", err)
	}
	s.unchanged("after the interruption", "x")
}

func TestDuplicatesInTheSameProcessDoNotWait(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.SetMaxOpenConns(2)
	entered, finish := make(chan struct{}), make(chan struct{})
	ended := make(chan error)
	first := claimOf("x")
	first.Owner = "host-1"
	go func() {
		_, err := s.transact(t.Context(), first, func(context.Context) error {
			close(entered)
			<-finish
			return nil
		})
		ended <- err
	}()
	<-entered
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			var res driver.ClaimResult
			var err error
			if i%2 == 0 {
				res, err = s.Claim(t.Context(), claimOf("x"))
			} else {
				var r driver.TransactResult
				r, err = s.transact(t.Context(), claimOf("x"), func(context.Context) error {
					t.Error("a duplicate ran")
					return nil
				})
				res = r.Claim
			}
			if err != nil || res.Decision != driver.DecisionInFlight || res.LeaseLeft <= 0 || res.Owner != first.Owner {
				t.Errorf("a duplicate got %v, with %v left, owner %q, %v", res.Decision, res.LeaseLeft, res.Owner, err)
			}
		})
	}
	wg.Wait()
	close(finish) // the test would hang if a duplicate waited for this
	testenv.Must(t, <-ended)
	s.mustClaim(claimOf("x"), driver.DecisionCompleted)
}

func TestFiftyConcurrentCallsHaveOneEffect(t *testing.T) {
	t.Parallel()
	s := setup(t)
	peer := setupAt(t, s.path)
	var ran atomic.Int64
	var wg sync.WaitGroup
	for i := range 50 {
		b := []*testStore{s, peer}[i%2]
		wg.Go(func() {
			for {
				res, err := b.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
					ran.Add(1)
					return effect("x")(ctx)
				})
				if err != nil {
					t.Error(err)
					return
				}
				if res.Claim.Decision != driver.DecisionInFlight {
					return
				}
				runtime.Gosched()
			}
		})
	}
	wg.Wait()
	if ran.Load() != 1 || s.effects("x") != 1 {
		t.Errorf("the function ran %d times, and there are %d effects; want one of each", ran.Load(), s.effects("x"))
	}
}

// After the lost reply, a call with the same token finds out whether the transaction was committed.
func TestLostReplyToACommitIsErrUnknown(t *testing.T) {
	t.Parallel()
	s, r := record(t)
	p := claimOf("x")
	r.lose("COMMIT", sqldriver.ErrBadConn)
	_, err := s.transact(t.Context(), p, effect("x"))
	if !errors.Is(err, driver.ErrUnknown) {
		t.Errorf("the call returned %v, want ErrUnknown", err)
	}
	res, err := s.transact(t.Context(), p, func(context.Context) error {
		t.Error("the function ran again")
		return nil
	})
	testenv.Must(t, err)
	if res.Claim.Decision != driver.DecisionCompleted || !res.Claim.Own || s.effects("x") != 1 {
		t.Errorf("the call with the same token got %+v, and there are %d effects", res.Claim, s.effects("x"))
	}
}

func TestViolatedDeferredConstraintIsRolledBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.MustExec("CREATE TABLE parent (id INTEGER PRIMARY KEY)")
	s.db.MustExec("CREATE TABLE child (id INTEGER REFERENCES parent DEFERRABLE INITIALLY DEFERRED)")
	s.db.SetMaxOpenConns(1)
	s.db.MustExec("PRAGMA foreign_keys = ON")
	_, err := s.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		tx.MustExec("INSERT INTO child VALUES (1)")
		return nil
	})
	if err == nil || errors.Is(err, driver.ErrUnknown) || errors.Is(err, driver.ErrConflict) {
		t.Errorf("the call returned %v", err)
	}
	if k := failure.Classify(err); k != driver.KindDomain {
		t.Errorf("the failure is classified as %v, want Domain", k)
	}
	s.unchanged("after the refused COMMIT", "x")
}

func TestFunctionCannotCommitItsTransactionOnSQLite(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for what, end := range map[string]func(*sqlx.Tx) error{"commit": (*sqlx.Tx).Commit, "rollback": (*sqlx.Tx).Rollback} {
		_, err := s.transact(t.Context(), claimOf(what), func(ctx context.Context) error {
			testenv.Must(t, effect(what)(ctx))
			tx, _ := idemsql.Tx(ctx)
			_ = end(tx)
			return nil
		})
		if err == nil || errors.Is(err, driver.ErrUnknown) || errors.Is(err, driver.ErrConflict) {
			t.Errorf("after a %s by the function, the call returned %v", what, err)
		}
		s.unchanged(what, what)
	}
}

func TestTransactionCanOnlyCompleteItsOwnClaim(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for what, change := range map[string]func(c *driver.CompleteParams){
		"another key":   func(c *driver.CompleteParams) { c.Key.ID = "other" },
		"another token": func(c *driver.CompleteParams) { c.Token = stores.NewToken() },
		"no outcome":    func(c *driver.CompleteParams) { c.Outcome = nil },
	} {
		p := claimOf("x")
		_, err := s.Transact(t.Context(), driver.TransactParams{Claim: p},
			func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
				c := completionOf(p, "x")
				change(&c)
				return c, effect("x")(ctx)
			})
		if !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("%s: the call returned %v, want ErrInvalid", what, err)
		}
		s.unchanged(what, "x")
	}
}

func TestTakeoverIsRolledBackWithItsTransaction(t *testing.T) {
	t.Parallel()
	s := setup(t)
	old := claimOf("x")
	old.Lease = time.Millisecond
	first := s.mustClaim(old, driver.DecisionClaimed)
	time.Sleep(5 * time.Millisecond)
	for range 2 {
		res, err := s.transact(t.Context(), claimOf("x"), func(context.Context) error { return errEffect })
		if !errors.Is(err, errEffect) || !res.Claim.TookOver || res.Claim.Attempt != 2 {
			t.Errorf("the call got %+v, %v; want a takeover", res.Claim, err)
		}
		rec, err := s.Inspect(t.Context(), driver.InspectParams{Key: key("x")})
		testenv.Must(t, err)
		if rec.Record.Fence != first.Fence || rec.Record.Attempt != 1 {
			t.Errorf("the record was not rolled back: %+v", rec.Record)
		}
	}
}

// The package database/sql sends a statement again if its connection breaks.
func TestRepeatedStatementsTakeEffectOnce(t *testing.T) {
	t.Parallel()
	s, r := record(t)
	p := claimOf("x")
	r.lose("INSERT", sqldriver.ErrBadConn)
	if res := s.mustClaim(p, driver.DecisionClaimed); !res.Own || res.Attempt != 1 {
		t.Errorf("the repeated claim got %+v", res)
	}
	r.lose("UPDATE", sqldriver.ErrBadConn)
	_, err := s.Renew(t.Context(), renewalOf(p, time.Hour))
	testenv.Must(t, err)
	r.lose("UPDATE", sqldriver.ErrBadConn)
	if res := s.mustComplete(p, "x"); !res.Already {
		t.Errorf("the repeated completion got %+v", res)
	}
	q := claimOf("y")
	s.mustClaim(q, driver.DecisionClaimed)
	r.lose("UPDATE", sqldriver.ErrBadConn)
	_, err = s.Release(t.Context(), releaseOf(q))
	testenv.Must(t, err)
	q.Token = stores.NewToken()
	r.lose("UPDATE", sqldriver.ErrBadConn) // claims the released key
	if res := s.mustClaim(q, driver.DecisionClaimed); !res.Own || res.Attempt != 2 {
		t.Errorf("the repeated claim got %+v", res)
	}
}

// completeWith returns a function for Transact that has no effect.
func completeWith(p driver.ClaimParams, outcome []byte) driver.TransactFunc {
	return func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
		return completionOf(p, string(outcome)), nil
	}
}
