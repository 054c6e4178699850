package engine_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
)

func TestAfterCommitRunsOnlyIfItsOwnTransactionCommitted(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		fault     txFault
		duplicate bool // another process commits the key during the outage
		outage    time.Duration
		committed bool
		notices   int
	}{
		"committed":                 {committed: true},
		"rolled back":               {fault: txFault{rollbackErr: errDeclined}},
		"lost reply":                {fault: lostReply, outage: time.Minute, committed: true},
		"lost commit":               {fault: lostCommit, outage: time.Minute},
		"duplicate during the call": {fault: lostCommit, duplicate: true},
		"duplicate after the call":  {fault: lostCommit, duplicate: true, outage: time.Minute},
		"no outcome":                {fault: txFault{halfCommits: true, replyErr: driver.ErrUnknown}, outage: time.Minute},
		"never confirmed":           {fault: lostReply, outage: 2 * time.Hour, notices: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				db, seen := newDatabase(t, row.fault), new(notices)
				op := operationOn(t, db, idem.ExactlyOnce, seen.observer())
				var sent atomic.Bool
				var addHook func() error

				db.down.Store(true)
				first := startCall(t.Context(), op, func(ctx context.Context) error {
					addHook = func() error { return idem.AfterCommit(ctx, func(context.Context) { sent.Store(true) }) }
					return addHook()
				})
				if row.duplicate {
					testenv.Must(t, call(t.Context(), operationOn(t, &database{Driver: db.Driver}, idem.ExactlyOnce), succeed))
				}
				time.Sleep(row.outage)
				db.down.Store(false)
				t.Log("the call returned", <-first)
				testenv.Must(t, op.Drain(t.Context()))
				wantEqual(t, "the hook ran", sent.Swap(false), row.committed)
				seen.want(t, idem.NoticeNotRecorded, row.notices, "AfterCommit functions will not run")

				// A goroutine that outlives the function can still add a hook.
				wantEqual(t, "a late hook is accepted", addHook() == nil, row.committed)
				wantEqual(t, "the late hook ran", sent.Load(), row.committed)
			})
		})
	}
}

func TestAfterCommitDoesNotRunForAFailedNestedCall(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		joins   bool
		failure error
	}{
		"unconfirmed savepoint": {joins: true},
		"unconfirmed rollback":  {failure: errDeclined},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				db := newDatabase(t, txFault{}, lostCommit)
				op := operationOn(t, db, idem.ExactlyOnce)
				testenv.Must(t, call(t.Context(), op, func(ctx context.Context) error {
					if !row.joins {
						ctx = driver.HideTransactions(ctx)
					}
					_ = idem.Do(ctx, "line-1", func(ctx context.Context) error {
						testenv.Must(t, idem.AfterCommit(ctx, func(context.Context) { t.Error("the hook ran, want no run") }))
						return row.failure
					}, idem.On(op))
					return nil
				}))
				testenv.Must(t, op.Drain(t.Context()))
				wantEqual(t, "transactions", db.transactions.Load(), 2)
			})
		})
	}
}

func TestAfterCommitIsRefusedInATransactionThatTheProgramCommits(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	op := operationOn(t, db, idem.ExactlyOnce)
	addHook := func(ctx context.Context) error { return idem.AfterCommit(ctx, func(context.Context) {}) }

	err := call(t.Context(), op, func(ctx context.Context) error { return addHook(db.begin(ctx)) })
	wantError(t, err, idem.ErrConfig)

	err = call(db.begin(t.Context()), op, func(ctx context.Context) error { return idem.Do(ctx, "line-1", addHook, idem.On(op)) })
	wantError(t, err, idem.ErrConfig)
}

func TestJobDoesNotStartBeforeTheProgramCommits(t *testing.T) {
	t.Parallel()
	db := newDatabase(t)
	testenv.Must(t, call(db.begin(t.Context()), operationOn(t, db, idem.ExactlyOnce), func(ctx context.Context) error {
		engine.AfterAnyCommit(ctx, func() { t.Error("the job started, want it left for Resume") })
		return nil
	}))
}

// uncomparableTransactions is a driver whose transactions can't be told apart with ==.
type uncomparableTransactions struct{ *database }

func (d uncomparableTransactions) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return d.database.Transact(ctx, p, func(tx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
		return fn(context.WithValue(tx, driver.TransactionKey{}, []string{"writes"}), c)
	})
}

func TestAfterCommitIsRefusedIfItCannotIdentifyTheTransaction(t *testing.T) {
	t.Parallel()
	op := operationOn(t, uncomparableTransactions{newDatabase(t)}, idem.ExactlyOnce)
	err := call(t.Context(), op, func(ctx context.Context) error { return idem.AfterCommit(ctx, func(context.Context) {}) })
	wantError(t, err, idem.ErrConfig)
}
