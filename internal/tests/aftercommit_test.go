package tests_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// aftermath records which functions of AfterCommit have run.
type aftermath struct {
	mu  sync.Mutex
	ran []string
}

func (a *aftermath) add(ctx context.Context, name string) error {
	return idem.AfterCommit(ctx, func(context.Context) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.ran = append(a.ran, name)
	})
}

func (a *aftermath) want(t *testing.T, names ...string) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.ran, names) {
		t.Errorf("these functions have run: %q, want %q", a.ran, names)
	}
}

func TestAfterCommitRunsOnceForTheRunThatIsCommitted(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.Databases, func(t *testing.T, name testenv.Name) {
		t.Helper()
		op, a, runs := operationOn(t, allstores.Open(t, name), idem.ExactlyOnce), new(aftermath), 0
		nested := func(ctx context.Context, key string, failure error) {
			_ = idem.Do(ctx, key, func(ctx context.Context) error { return errors.Join(a.add(ctx, key), failure) }, idem.On(op))
		}
		nested(t.Context(), "rolled back", errDeclined)

		for range 2 {
			testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
				runs++
				nested(ctx, "nested", nil)
				nested(ctx, "failed inside", errDeclined)
				testenv.Must(t, a.add(ctx, fmt.Sprint("run ", runs)))
				a.want(t)
				return onlyIf(runs == 1, driver.ErrConflict)
			}, idem.On(op)))
		}
		a.want(t, "nested", "run 2")
	})
}

func TestFunctionAfterTheCommitHasTheValuesButNotTheTransaction(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.SQLite) // it has one writer, so it refuses a call in an open transaction
	orders, mails := operationOn(t, store, idem.ExactlyOnce), stores.Operation(t, "mails", store, idem.AtLeastOnce)
	seen := ""
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		return idem.AfterCommit(ofTenant(ctx, "north"), func(ctx context.Context) {
			_, inTransaction := idemsql.Tx(ctx)
			seen = fmt.Sprint(ctx.Value(tenantKey{}), " ", inTransaction, ctx.Err(), isStored(t, orders, "k"), idem.Do(ctx, "mail", nothing, idem.On(mails)))
		})
	}, idem.On(orders)))

	if want := "north false <nil> true <nil>"; seen != want {
		t.Errorf("got %q, want %q", seen, want)
	}
}

func TestSavepointOfOneGoroutineKeepsTheFunctionsOfAnother(t *testing.T) {
	t.Parallel()
	op, a := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce), new(aftermath)
	testenv.Must(t, idem.Do(t.Context(), "k", func(outer context.Context) error {
		_ = idem.Do(outer, "inner", func(context.Context) error {
			var other sync.WaitGroup
			other.Go(func() { _ = a.add(outer, "of the other goroutine") })
			other.Wait()
			return errDeclined
		}, idem.On(op))
		return nil
	}, idem.On(op)))
	a.want(t, "of the other goroutine")
}

func TestAfterCommitRunsAtOnceWithoutATransaction(t *testing.T) {
	t.Parallel()
	a := new(aftermath)
	testenv.Must(t, a.add(t.Context(), "outside"))
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error { return errors.Join(a.add(ctx, "leased"), errDeclined) }, idem.On(memoryOperation(t, idem.AtLeastOnce)))
	a.want(t, "outside", "leased")
}

func TestAfterCommitIsRefusedInTheProgramsOwnTransaction(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.SQLite)
	a, tx := new(aftermath), db.MustBegin()
	ctx := store.(*idemsql.Store).Join(t.Context(), tx)

	wantError(t, a.add(ctx, "directly"), idem.ErrConfig)
	wantError(t, idem.Do(ctx, "k", func(ctx context.Context) error { return a.add(ctx, "joined") }, idem.On(operationOn(t, store, idem.ExactlyOnce))), idem.ErrConfig)
	testenv.Must(t, tx.Commit())
	a.want(t)
}

// leavesAtCommit is a store whose first commit succeeds while the caller leaves. Later requests
// wait for back.
type leavesAtCommit struct {
	driver.Driver

	leave func()
	back  chan struct{}
	once  sync.Once
}

func (s *leavesAtCommit) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	first := false
	s.once.Do(func() { first = true })
	if first {
		_, _ = s.Driver.(driver.Transactor).Transact(ctx, p, fn)
		s.leave()
		return res, driver.ErrUnknown
	}
	<-s.back
	return s.Driver.(driver.Transactor).Transact(ctx, p, fn)
}

func TestAfterCommitRunsIfTheReplyToTheCommitIsLost(t *testing.T) {
	t.Parallel()
	lossy := faults.Inject(allstores.Open(t, testenv.SQLite), func(c faults.Call) faults.CallFault { return faults.CallFault{After: c.N == 1} })
	a := new(aftermath)
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error { return a.add(ctx, "drop") }, idem.On(operationOn(t, lossy, idem.ExactlyOnce))))
	a.want(t, "drop")
}

// overtaken is a store whose first commit never arrives. It calls duplicate before it reports that
// there was no reply.
type overtaken struct {
	driver.Driver

	duplicate func()
	lost      bool
}

func (s *overtaken) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if s.lost {
		return s.Driver.(driver.Transactor).Transact(ctx, p, fn)
	}
	s.lost = true
	res, _ := s.Driver.(driver.Transactor).Transact(ctx, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		_, _ = fn(tx, c)
		return driver.CompleteParams{}, errTest
	})
	s.duplicate()
	return res, driver.ErrUnknown
}

func TestAfterCommitDoesNotRunIfADuplicateCommittedInstead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, a := allstores.Open(t, testenv.SQLite), new(aftermath)
		call := func(op *idem.Operation, name string) {
			got, err := idem.Execute(t.Context(), "k", func(ctx context.Context) (string, error) { return name, a.add(ctx, name) }, idem.On(op))
			if got != "duplicate" || err != nil {
				t.Errorf("the %s call got %q, %v; want the duplicate's result", name, got, err)
			}
		}
		other := operationOn(t, store, idem.ExactlyOnce)
		call(operationOn(t, &overtaken{Driver: store, duplicate: func() { call(other, "duplicate") }}, idem.ExactlyOnce), "first")
		a.want(t, "duplicate")
	})
}

func TestAfterCommitRunsIfTheCallerLeavesDuringTheCommit(t *testing.T) {
	t.Parallel()
	ctx, leave := context.WithCancel(t.Context())
	store := &leavesAtCommit{Driver: allstores.Open(t, testenv.SQLite), leave: leave, back: make(chan struct{})}
	op, a := operationOn(t, store, idem.ExactlyOnce), new(aftermath)
	wantError(t, idem.Do(ctx, "k", func(ctx context.Context) error { return a.add(ctx, "drop") }, idem.On(op)), idem.ErrOutcomeUnknown)
	a.want(t)

	close(store.back)
	testenv.Must(t, op.Drain(t.Context()))
	a.want(t, "drop")
}

func TestPanicAfterTheCommitChangesNothingElse(t *testing.T) {
	t.Parallel()
	a, notices := new(aftermath), 0
	op := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce, idem.WithObserver(idem.Observer{Notice: func(context.Context, idem.Notice) { notices++ }}))
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		tx.MustExec("CREATE TABLE orders (id INTEGER)")
		tx.MustExec("INSERT INTO orders VALUES (1)")
		return errors.Join(idem.AfterCommit(ctx, func(context.Context) { panic("boom") }), a.add(ctx, "next"))
	}, idem.On(op)))

	a.want(t, "next")
	if notices != 1 {
		t.Errorf("got %d notices, want 1", notices)
	}
}

// awayAfterCommit loses the reply to its first commit, and then fails for a while.
type awayAfterCommit struct {
	driver.Driver

	back time.Time
}

func (s *awayAfterCommit) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if time.Now().Before(s.back) {
		return driver.TransactResult{}, driver.ErrBusy
	}
	res, err := s.Driver.(driver.Transactor).Transact(ctx, p, fn)
	if s.back.IsZero() {
		s.back = time.Now().Add(10 * time.Minute)
		return res, driver.ErrUnknown
	}
	return res, err
}

func TestAfterCommitRunsAfterAnOutageThatBeganWithTheCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, a := operationOn(t, &awayAfterCommit{Driver: allstores.Open(t, testenv.SQLite)}, idem.ExactlyOnce), new(aftermath)
		wantError(t, idem.Do(t.Context(), "k", func(ctx context.Context) error { return a.add(ctx, "drop") }, idem.On(op)), idem.ErrOutcomeUnknown)

		testenv.Must(t, op.Drain(t.Context()))
		a.want(t, "drop")
	})
}

func TestAfterCommitRefusesANilFunction(t *testing.T) {
	t.Parallel()
	wantError(t, idem.AfterCommit(t.Context(), nil), idem.ErrConfig)
}
