package engine_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/spy"
)

// failAmbiguously leaves a call half done, and then fails in a way that its first run may have
// caused.
func failAmbiguously(ctx context.Context) error {
	if attemptOf(ctx).Number() == 1 {
		return failAfterAStep(ctx)
	}
	return errUndeclared
}

func TestResumeLeavesACallAloneOnceItsCallerReceivesAFinalFailure(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		policy     idem.FailurePolicy
		plainRetry bool
		resumed    bool
		notices    int
	}{
		"retry with an input":    {policy: idem.PolicyCache, notices: 1},
		"retry without an input": {policy: idem.PolicyCache, plainRetry: true, notices: 1},
		"no failure is final":    {policy: idem.PolicyRelease, resumed: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, seen := withoutInputInReplies(spy.New(t)), new(notices)
				if row.plainRetry {
					store = spy.New(t)
				}
				op := lenientOperationOn(t, store, idem.AtLeastOnce, idem.WithFailurePolicy(row.policy), seen.observer())
				checkout := resumable(t, op, failAmbiguously)
				wantMatch(t, checkout(500), io.EOF)

				if row.plainRetry {
					wantMatch(t, call(t.Context(), op, failAmbiguously, inCheckout), errUndeclared)
				} else {
					wantMatch(t, checkout(500), errUndeclared)
				}
				seen.want(t, idem.NoticeNotResumed, row.notices)
				wantResumed(t, op, row.resumed)
			})
		})
	}
}

func TestResumeKeepsTryingAfterAFailureThatNoCallerReceived(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := lenientOperationOn(t, newMemory(t), idem.AtLeastOnce)
		wantMatch(t, resumable(t, op, failAmbiguously)(500), io.EOF)
		for range 2 {
			wantResumed(t, op, true)
		}
	})
}

func TestAtMostOnceReturnsTheFailureOfARunAfterReconciliation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checkout := resumable(t, lenientOperationOn(t, newMemory(t), idem.AtMostOnce, notRun(0)), failAmbiguously)
		wantMatch(t, checkout(500), io.EOF)
		wantMatch(t, checkout(500), errUndeclared)
	})
}

// neverPostpones is a store in which Resume always gets to a key first.
type neverPostpones struct{ *spy.Driver }

func (neverPostpones) Postpone(context.Context, driver.PostponeParams) (driver.PostponeResult, error) {
	return driver.PostponeResult{}, nil
}

func TestFailureIsWithheldIfResumeMayStillFinishTheCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := lenientOperationOn(t, neverPostpones{spy.New(t)}, idem.AtLeastOnce)
		wantMatch(t, resumable(t, op, failAfterAStep)(500), io.EOF)
		pay := &charge{err: errUndeclared}
		got, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op), inCheckout)
		wantError(t, err, idem.ErrOutcomeUnknown)
		wantEqual(t, "result", got, receipt{})
	})
}

func TestFailureIsReturnedIfTheDriverCannotResume(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// One process leaves the call half done, with its input stored.
		store := newMemory(t)
		withResume := operationOn(t, store, idem.AtLeastOnce)
		checkout := resumable(t, withResume, failAfterAStep)
		wantMatch(t, checkout(500), io.EOF)

		// The retry reaches a process whose driver has no way to postpone Resume.
		withoutResume := lenientOperationOn(t, minimalDriver{store}, idem.AtLeastOnce)
		err := call(t.Context(), withoutResume, failAmbiguously, inCheckout)
		wantMatch(t, err, errUndeclared)
	})
}

func TestTakeoverCastsDoubtOnAFailureEvenIfNoEarlierAttemptWasCounted(t *testing.T) {
	t.Parallel()
	store := &editedReplies{spy.New(t), func(r *driver.ClaimResult) { r.TookOver = true }}
	op := lenientOperationOn(t, store, idem.AtLeastOnce)
	wantMatch(t, call(t.Context(), op, returning(errUndeclared)), errUndeclared)
	wantEqual(t, "state", recordOf(t, op).State, driver.StateReleased)
}
