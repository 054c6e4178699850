package engine_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/testenv"
)

var (
	conflict   = txFault{rollbackErr: driver.ErrConflict}
	tooLarge   = txFault{rollbackErr: driver.ErrTooLarge}
	lostCommit = txFault{rollbackErr: driver.ErrUnknown}
	lostReply  = txFault{replyErr: driver.ErrUnknown}
)

func TestTransactionThatCommitsAfterAFaultTakesEffectOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		script             []txFault
		runs, transactions int64
		replayErr          error
	}{
		"conflict":                  {[]txFault{conflict}, 2, 2, nil},
		"lost commit":               {[]txFault{lostCommit}, 2, 3, nil},
		"commit still in progress":  {[]txFault{lostReply, {locked: true}}, 1, 3, nil},
		"dead connection":           {[]txFault{{beginDelay: time.Hour}}, 1, 2, nil},
		"large result":              {[]txFault{tooLarge}, 2, 2, idem.ErrResultOmitted},
		"large result and conflict": {[]txFault{tooLarge, conflict}, 3, 3, idem.ErrResultOmitted},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				db, pay, seen := newDatabase(t, row.script...), new(charge), new(notices)
				op := operationOn(t, db, idem.ExactlyOnce, seen.observer())
				var emails atomic.Int64
				_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
					testenv.Must(t, idem.AfterCommit(ctx, func(context.Context) { emails.Add(1) }))
					return pay.run(ctx)
				}, idem.On(op))
				testenv.Must(t, err)
				testenv.Must(t, op.Drain(t.Context()))
				wantEqual(t, "transactions", db.transactions.Load(), row.transactions)
				wantEqual(t, "emails", emails.Load(), 1)
				seen.want(t, idem.NoticeRetry, int(row.runs-1))
				seen.want(t, idem.NoticeTransaction, 0)

				_, err = idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op))
				wantMatch(t, err, row.replayErr)
				wantEqual(t, "runs", pay.runs.Load(), row.runs)
			})
		})
	}
}

func TestTransactionIsNotRepeatedIfThatIsUnsafeOrPointless(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		fault     txFault
		joined    bool
		failure   error
		want      error
		retryable bool
	}{
		"lost claim":                             {fault: txFault{beginErr: driver.ErrUnknown}, want: idem.ErrStore, retryable: true},
		"large claim":                            {fault: txFault{beginErr: driver.ErrTooLarge}, want: idem.ErrStore, retryable: true},
		"large write":                            {failure: driver.ErrTooLarge, want: driver.ErrTooLarge},
		"lost rollback":                          {fault: lostCommit, failure: errDeclined, want: errDeclined},
		"already retried":                        {fault: txFault{rollbackErr: errors.Join(driver.ErrConflict, errs.ErrResent)}, want: driver.ErrConflict, retryable: true},
		"conflict in the caller's transaction":   {fault: conflict, joined: true, failure: errUndeclared, want: errUndeclared},
		"lost reply in the caller's transaction": {fault: lostReply, joined: true, want: idem.ErrOutcomeUnknown},
		"slow claim in the caller's transaction": {fault: txFault{beginDelay: time.Minute}, joined: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				db, ctx := newDatabase(t, row.fault), t.Context()
				op := operationOn(t, db, idem.ExactlyOnce)
				if row.joined {
					ctx = db.begin(ctx)
				}
				err := call(ctx, op, returning(row.failure))
				wantMatch(t, err, row.want)
				e, ok := errors.AsType[*idem.Error](err)
				wantEqual(t, "retryable", ok && e.Retryable(), row.retryable)
				wantEqual(t, "transactions", db.transactions.Load(), 1)
			})
		})
	}
}

func TestCommitThatRejectsTheWritesIsNotAStoreFailure(t *testing.T) {
	t.Parallel()
	outage := func(error) idem.FailureKind { return idem.KindInfrastructure }
	undecided := func(error) idem.FailureKind { return idem.KindUnknown }
	for name, row := range map[string]struct {
		commitErr   error
		classifier  idem.ClassifierFunc
		storeFailed bool
	}{
		"constraint":              {errUndeclared, undecided, false},
		"broken connection":       {io.EOF, undecided, true},
		"classified as an outage": {errUndeclared, outage, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op := operationOn(t, newDatabase(t, txFault{rollbackErr: row.commitErr}), idem.ExactlyOnce, idem.WithClassifier(row.classifier))
				err := call(t.Context(), op, succeed)
				wantMatch(t, err, row.commitErr)
				wantEqual(t, "ErrStore", errors.Is(err, idem.ErrStore), row.storeFailed)
			})
		})
	}
}

func TestDeclinedCommitReturnsTheFunctionsErrorWithoutItsResult(t *testing.T) {
	t.Parallel()
	declined, refused := txFault{rollbackErr: &errs.DeclinedError{Err: errDeclined}}, txFault{rollbackErr: errDeclined}
	for _, row := range []struct {
		fault  txFault
		policy idem.FailurePolicy
	}{{declined, idem.PolicyRelease}, {declined, idem.PolicyCache}, {refused, idem.PolicyCache}} {
		synctest.Test(t, func(t *testing.T) {
			op := operationOn(t, newDatabase(t, row.fault), idem.ExactlyOnce, idem.WithFailurePolicy(row.policy))
			res, err := idem.ExecuteResult(t.Context(), "pay-42", new(charge).run, idem.On(op))
			wantEqual(t, "error", err, errDeclined)
			wantEqual(t, "Ran", res.Ran, true)
			wantEqual(t, "result", res.Value, receipt{})
		})
	}
}

func TestFunctionThatCommitsIdemsTransactionDoesNotRunAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, newDatabase(t, txFault{halfCommits: true, replyErr: driver.ErrCommitted}), idem.ExactlyOnce)
		wantError(t, call(t.Context(), op, succeed), idem.ErrOutcomeUnknown)
		time.Sleep(time.Hour)
		wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
	})
}

func TestUnconfirmedCommitByTheFunctionIsReportedAndCanBeRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := newDatabase(t, txFault{replyErr: errors.Join(driver.ErrCommitted, driver.ErrUnknown)})
		db.down.Store(true)
		seen := new(notices)
		op := operationOn(t, db, idem.ExactlyOnce, seen.observer())
		wantEqual(t, "Final", idemError(t, call(t.Context(), op, succeed), idem.ErrOutcomeUnknown).Final, false)
		seen.want(t, idem.NoticeTransaction, 1, "do not call Commit")
		testenv.Must(t, drain(op, time.Second))

		db.down.Store(false)
		testenv.Must(t, call(t.Context(), op, forbidden(t)))
	})
}

func TestCallFailsIfNoTransactionEverBegins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := newDatabase(t, slices.Repeat([]txFault{{beginDelay: time.Hour}}, 100)...)
		wantError(t, call(t.Context(), operationOn(t, db, idem.ExactlyOnce), forbidden(t)), idem.ErrStore)
	})
}

func TestDrainWaitsForACommitThatOutlastsItsCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, began := operationOn(t, newDatabase(t, txFault{replyDelay: time.Minute}), idem.ExactlyOnce), time.Now()
		// The call can't join another database's transaction, so it returns at its deadline.
		_ = call(newDatabase(t).begin(timeoutAfter(t, time.Second)), op, succeed)
		wantEqual(t, "time until the call returned", time.Since(began).Truncate(time.Second), time.Second)

		var drains sync.WaitGroup
		for range 2 {
			drains.Go(func() {
				wantMatch(t, op.Drain(t.Context()), nil)
				wantEqual(t, "time until Drain returned", time.Since(began), time.Minute)
			})
		}
		drains.Wait()
	})
}

func TestDuplicateInTheSameProcessDoesNotBeginATransaction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, newDatabase(t), idem.ExactlyOnce)
		first := startCall(t.Context(), op, sleeping(3*idem.DefaultMaxLease), idem.WithFingerprint(500))
		wantError(t, call(t.Context(), op, forbidden(t), idem.WithFingerprint(900)), idem.ErrMismatch)
		time.Sleep(2 * idem.DefaultMaxLease)
		wantEqual(t, "LeaseLeft", idemError(t, call(t.Context(), op, forbidden(t)), idem.ErrInProgress).LeaseLeft, 0)
		testenv.Must(t, call(t.Context(), op, forbidden(t), idem.WithWait(2*idem.DefaultMaxLease)))
		testenv.Must(t, <-first)
	})
}

func TestTransactionThatBeginsTooLateDoesNotStayOpen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := newDatabase(t, txFault{grantDelay: time.Minute})
		testenv.Must(t, call(t.Context(), operationOn(t, db, idem.ExactlyOnce), succeed))
		time.Sleep(time.Hour)
		wantEqual(t, "open transactions", db.open.Load(), 0)
	})
}

// slowRollback is a database whose first transaction locks the key and hangs. Once canceled, it
// takes a moment to unlock the key.
type slowRollback struct {
	*database

	began, unlocked atomic.Bool
}

func (d *slowRollback) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	switch {
	case !d.began.Swap(true):
		<-ctx.Done()
		time.Sleep(20 * time.Millisecond)
		d.unlocked.Store(true)
		return res, ctx.Err()
	case !d.unlocked.Load():
		res.Claim.Decision = driver.DecisionInFlight
		return res, nil
	}
	return d.database.Transact(ctx, p, fn)
}

func TestTransactionThatStartsOverDoesNotRunIntoItsOwnLock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		testenv.Must(t, call(t.Context(), operationOn(t, &slowRollback{database: newDatabase(t)}, idem.ExactlyOnce), succeed))
	})
}

func TestRunThatWasRolledBackCannotStartAStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lateStep func() error
		_ = call(t.Context(), operationOn(t, newDatabase(t), idem.ExactlyOnce), func(ctx context.Context) error {
			lateStep = func() error { return step(context.WithoutCancel(ctx), "charge", forbidden(t)) }
			return errDeclined
		})
		wantError(t, lateStep(), idem.ErrLeaseLost)
	})
}

func TestRetriesOutlastABriefConflict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		testenv.Must(t, call(t.Context(), operationOn(t, newDatabase(t), idem.ExactlyOnce), func(context.Context) error {
			if time.Since(began) < 50*time.Millisecond {
				return driver.ErrConflict
			}
			return nil
		}))
	})
}

func TestConflictIsNotRetriedOnceTheCallerHasLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := newDatabase(t, conflict)
		err := call(timeoutAfter(t, time.Second), operationOn(t, db, idem.ExactlyOnce), sleeping(time.Minute))
		wantError(t, err, idem.ErrStore)
		synctest.Wait()
		wantEqual(t, "transactions", db.transactions.Load(), 1)
	})
}

func TestCallerIsToldWhenToRetryAfterEndlessConflicts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		err := call(t.Context(), operationOn(t, newDatabase(t), idem.ExactlyOnce), returning(driver.ErrConflict))
		wantEqual(t, "RetryAfter", idemError(t, err, idem.ErrStore).RetryAfter, time.Second)
	})
}
