package tests_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestJoinedCallIsCommittedOrRolledBackWithItsTransaction(t *testing.T) {
	t.Parallel()
	s := setup(t)
	for id, commit := range map[string]bool{"kept": true, "lost": false} {
		tx := s.db.MustBegin()
		res, err := s.transact(s.Join(t.Context(), tx), claimOf(id), effect(id))
		testenv.Must(t, err)
		if !res.Claim.Joined || res.Claim.Decision != driver.DecisionClaimed || res.Complete.CompletedAt.IsZero() {
			t.Errorf("the joined call returned %+v", res)
		}
		if commit {
			testenv.Must(t, tx.Commit())
		} else {
			testenv.Must(t, tx.Rollback())
		}
	}
	if k, l := s.effects("kept"), s.effects("lost"); k != 1 || l != 0 {
		t.Errorf("%d effects of the committed and %d of the rolled back transaction", k, l)
	}
	s.mustClaim(claimOf("kept"), driver.DecisionCompleted)
	s.mustClaim(claimOf("lost"), driver.DecisionClaimed)
}

func TestFailedJoinedCallRollsBackOnlyItsOwnEffect(t *testing.T) {
	t.Parallel()
	s := setup(t)
	tx := s.db.MustBegin()
	ctx := s.Join(t.Context(), tx)
	_, err := s.transact(ctx, claimOf("before"), effect("before"))
	testenv.Must(t, err)
	_, err = s.transact(ctx, claimOf("failed"), func(ctx context.Context) error {
		testenv.Must(t, effect("failed")(ctx))
		return errEffect
	})
	if !errors.Is(err, errEffect) {
		t.Errorf("the call returned %v, want the error of the function", err)
	}
	func() {
		defer func() { _ = recover() }()
		_, _ = s.transact(ctx, claimOf("panicked"), func(ctx context.Context) error {
			testenv.Must(t, effect("panicked")(ctx))
			panic(errEffect)
		})
	}()
	_, err = s.transact(ctx, claimOf("after"), effect("after"))
	testenv.Must(t, err)
	testenv.Must(t, tx.Commit())
	for id, want := range map[string]int{"before": 1, "failed": 0, "panicked": 0, "after": 1} {
		if n := s.effects(id); n != want {
			t.Errorf("%d effects of %q, want %d", n, id, want)
		}
	}
	if n := s.rows(); n != 2 {
		t.Errorf("%d records, want 2", n)
	}
}

func TestNestedExactlyOnceCallJoinsTheOuterTransaction(t *testing.T) {
	t.Parallel()
	s := setup(t)
	other := setupPool(t, s.path, s.db, idemsql.WithTable("other")) // the same pool, but another table
	nested := func(outer error) error {
		_, err := s.transact(t.Context(), claimOf("outer"), func(ctx context.Context) error {
			testenv.Must(t, effect("outer")(ctx))
			for _, b := range []*testStore{s, other} {
				res, err := b.transact(ctx, claimOf("inner"), func(ctx context.Context) error {
					_, err := b.transact(ctx, claimOf("innermost"), effect("inner"))
					return err
				})
				testenv.Must(t, err)
				if !res.Claim.Joined {
					t.Error("the nested call did not join")
				}
				_, err = b.transact(ctx, claimOf("inner failed"), func(ctx context.Context) error {
					testenv.Must(t, effect("inner failed")(ctx))
					return errEffect
				})
				if !errors.Is(err, errEffect) {
					t.Errorf("the nested call returned %v", err)
				}
			}
			return outer
		})
		return err
	}
	if err := nested(errEffect); !errors.Is(err, errEffect) {
		t.Errorf("the outer call returned %v", err)
	}
	if n := s.effects("inner"); n != 0 || s.rows() != 0 {
		t.Errorf("%d effects and %d records are left after the rollback of the outer call", n, s.rows())
	}
	testenv.Must(t, nested(nil))
	if i, f, o := s.effects("inner"), s.effects("inner failed"), s.effects("outer"); i != 2 || f != 0 || o != 1 {
		t.Errorf("%d inner, %d failed, %d outer effects", i, f, o)
	}
}

func TestCallThatWouldWaitForItsOwnTransactionIsRefusedOnSQLite(t *testing.T) {
	t.Parallel()
	s := setup(t)
	p := claimOf("claimed")
	s.mustClaim(p, driver.DecisionClaimed)
	calls := func(ctx context.Context) map[string]error {
		errs := map[string]error{}
		_, errs["Claim"] = s.Claim(ctx, claimOf("new"))
		_, errs["Complete"] = s.Complete(ctx, completionOf(p, "x"))
		_, errs["Release"] = s.Release(ctx, releaseOf(p))
		_, errs["Renew"] = s.Renew(ctx, renewalOf(p, time.Hour))
		_, errs["Purge"] = s.Purge(ctx, driver.PurgeParams{Limit: 1})
		_, errs["Verify"] = s.Verify(ctx, driver.VerifyParams{})
		errs["Migrate"] = s.Migrate(ctx)
		return errs
	}
	check := func(ctx context.Context) {
		for what, err := range calls(ctx) {
			if !errors.Is(err, driver.ErrNested) { // it would be ErrBusy if the call waited for the transaction
				t.Errorf("%s returned %v, want ErrNested", what, err)
			}
		}
	}
	_, err := s.transact(t.Context(), claimOf("outer"), func(ctx context.Context) error {
		check(ctx)
		return nil
	})
	testenv.Must(t, err)
	tx := s.db.MustBegin()
	check(s.Join(t.Context(), tx))
	testenv.Must(t, tx.Rollback())
}

func TestCallOnAnotherDatabaseIsAllowedInsideATransaction(t *testing.T) {
	t.Parallel()
	a, b := setup(t), setup(t)
	_, err := a.transact(t.Context(), claimOf("outer"), func(ctx context.Context) error {
		p := claimOf("claimed")
		if _, err := b.Claim(ctx, p); err != nil {
			return err
		}
		_, err := b.Complete(ctx, completionOf(p, "x"))
		return err
	})
	testenv.Must(t, err)
	tx := a.db.MustBegin()
	_, err = b.Claim(a.Join(t.Context(), tx), claimOf("joined"))
	testenv.Must(t, err)
	testenv.Must(t, tx.Rollback())
}

func TestInspectInsideATransactionSeesItsRecords(t *testing.T) {
	t.Parallel()
	s := setup(t)
	s.db.SetMaxOpenConns(1)
	_, err := s.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
		res, err := s.Inspect(ctx, driver.InspectParams{Key: key("x")})
		if err == nil && res.Record.State != driver.StateClaimed {
			t.Errorf("inside the transaction, Inspect returned %+v", res)
		}
		return err
	})
	testenv.Must(t, err)
}

func TestTransactionOfAnotherDatabaseIsNotJoined(t *testing.T) {
	t.Parallel()
	a, b := setup(t), setup(t)
	tx := a.db.MustBegin()
	ctx := a.Join(t.Context(), tx)
	res, err := b.transact(ctx, claimOf("x"), func(ctx context.Context) error {
		// This call has its own transaction, so calls inside it must not join the outer one.
		if _, err := a.transact(ctx, claimOf("y"), effect("y")); !errors.Is(err, driver.ErrNested) {
			t.Errorf("a call that would wait for the outermost transaction returned %v, want ErrNested", err)
		}
		return effect("x")(ctx)
	})
	testenv.Must(t, err)
	if res.Claim.Joined {
		t.Error("a transaction of another database was joined")
	}
	testenv.Must(t, tx.Rollback())
	if n := b.effects("x"); n != 1 {
		t.Errorf("%d effects in the database of the store, want 1", n)
	}
	if n := a.effects("y") + a.effects("x"); n != 0 {
		t.Errorf("%d effects in the other database, want 0", n)
	}
	b.mustClaim(claimOf("x"), driver.DecisionCompleted)
}

func TestEachStoreJoinsTheTransactionOfItsPool(t *testing.T) {
	t.Parallel()
	a, b := setup(t), setup(t)
	txA, txB := a.db.MustBegin(), b.db.MustBegin()
	ctx := b.Join(a.Join(t.Context(), txA), txB)
	for _, s := range []*testStore{a, b} {
		res, err := s.transact(ctx, claimOf("x"), effect("x"))
		testenv.Must(t, err)
		if !res.Claim.Joined {
			t.Error("a transaction was not joined")
		}
	}
	testenv.Must(t, txA.Rollback())
	testenv.Must(t, txB.Commit())
	if lost, kept := a.effects("x"), b.effects("x"); lost != 0 || kept != 1 {
		t.Errorf("%d effects of the transaction that was rolled back, %d of the other", lost, kept)
	}
}

func TestConcurrentCallsInOneTransactionRunOneAfterTheOther(t *testing.T) {
	t.Parallel()
	s := setup(t)
	tx := s.db.MustBegin()
	ctx := s.Join(t.Context(), tx)
	first, finish := make(chan struct{}), make(chan struct{})
	ended := make(chan error, 2)
	go func() {
		_, err := s.transact(ctx, claimOf("a"), func(ctx context.Context) error {
			close(first)
			<-finish
			testenv.Must(t, effect("a")(ctx))
			return errEffect
		})
		ended <- err
	}()
	<-first
	go func() {
		_, err := s.transact(ctx, claimOf("b"), func(ctx context.Context) error {
			select {
			case <-finish:
			default:
				t.Error("the second call began inside the savepoint of the first one")
			}
			return effect("b")(ctx)
		})
		ended <- err
	}()
	time.AfterFunc(20*time.Millisecond, func() { close(finish) })
	if err := errors.Join(<-ended, <-ended); !errors.Is(err, errEffect) {
		t.Error(err)
	}
	testenv.Must(t, tx.Commit())
	if a, b := s.effects("a"), s.effects("b"); a != 0 || b != 1 {
		t.Errorf("%d effects of the failed call, %d of the other", a, b)
	}
}

func TestJoinedCallIsAConflictIfAnotherWriterWasFasterOnSQLite(t *testing.T) {
	t.Parallel()
	path := t.TempDir() + "/deferred.db"
	s := setupDSN(t, path, "file:"+path+"?_pragma=journal_mode(WAL)&_pragma=busy_timeout(1000)")
	_, err := verify(s.Store)
	testenv.Must(t, err)
	tx := s.db.MustBegin()
	var n int
	testenv.Must(t, tx.Get(&n, "SELECT count(*) FROM effects")) // begins the snapshot of the transaction
	s.mustClaim(claimOf("between"), driver.DecisionClaimed)
	_, err = s.transact(s.Join(t.Context(), tx), claimOf("x"), effect("x"))
	if !errors.Is(err, driver.ErrConflict) {
		t.Errorf("the call returned %v, want ErrConflict", err)
	}
	testenv.Must(t, tx.Rollback())
}

func TestInTxPassesTheTransaction(t *testing.T) {
	t.Parallel()
	s := setup(t)
	write := idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (string, error) {
		_, err := tx.ExecContext(ctx, "INSERT INTO effects VALUES ('x')")
		return "written", err
	})
	if _, err := write(t.Context()); err == nil {
		t.Error("InTx succeeded without a transaction")
	}
	_, err := s.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
		v, err := write(ctx)
		if v != "written" {
			t.Errorf("InTx returned %q", v)
		}
		return err
	})
	testenv.Must(t, err)
	if n := s.effects("x"); n != 1 {
		t.Errorf("%d effects", n)
	}
	if _, ok := idemsql.Tx(t.Context()); ok {
		t.Error("Tx found a transaction in an empty context")
	}
}

// A new context would restart the numbering of the transaction's savepoints.
func TestJoinReturnsTheSameContextIfItAlreadyHasTheTransaction(t *testing.T) {
	t.Parallel()
	s := setup(t)
	_, err := s.transact(t.Context(), claimOf("x"), func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		if s.Join(ctx, tx) != ctx {
			t.Error("Join returned another context")
		}
		return nil
	})
	testenv.Must(t, err)
}

func TestReplayInsideATransactionDoesNotLockTheKey(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		b := s.open(t)
		other := s.openTable(t, b.path, b.table)
		replay := func(ctx context.Context, b *testStore) {
			res, err := b.transact(ctx, claimOf("tenant"), b.write("tenant"))
			if err != nil || res.Claim.Decision != driver.DecisionCompleted {
				t.Errorf("a duplicate got %v, %v; want Completed", res.Claim.Decision, err)
			}
		}
		_, err := b.transact(t.Context(), claimOf("tenant"), b.write("tenant"))
		testenv.Must(t, err)
		_, err = b.transact(t.Context(), claimOf("order"), func(ctx context.Context) error {
			replay(ctx, b)
			replay(t.Context(), other)
			return nil
		})
		testenv.Must(t, err)
	})
}

func TestForgetWorksInTheTransactionOfTheCall(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		op, outer := exactlyOnceOn(t, b.Store), exactlyOnceOn(t, b.Store)
		fn, runs := pays("paid")
		err := idem.Do(t.Context(), "order", func(ctx context.Context) error {
			_, err := idem.Execute(ctx, "pay-42", fn, idem.On(op))
			return errors.Join(err, op.Forget(ctx, "pay-42"))
		}, idem.On(outer))
		testenv.Must(t, err)
		_, err = idem.Execute(t.Context(), "pay-42", fn, idem.On(op))
		if err != nil || *runs != 2 {
			t.Errorf("%d runs, %v; want another one after Forget", *runs, err)
		}
	})
}
