package tests_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestForgetLeavesAnOutcomeThatArrivedAfterInspect(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtMostOnce)
	new(checkout).halfDone(t, op)
	seen := cartRecord(t, op, driver.StateUncertain)
	testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))

	wantError(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfUnchanged(seen)), idem.ErrConfig)
	seen = cartRecord(t, op, driver.StateCompleted)
	testenv.Must(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfUnchanged(seen)))
}

func TestCorrectReplacesOnlyTheOutcomeThatWasSeen(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtMostOnce, idem.WithLocalCache(10))
	pay := new(checkout).halfDone(t, op)
	unknown := cartRecord(t, op, driver.StateUncertain)
	testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.Succeeded(5), inCheckout))
	_, _ = pay(t.Context(), firstCart) // fills the cache
	wrong := cartRecord(t, op, driver.StateCompleted)

	correct := func(result int, opts ...idem.KeyOption) error {
		return op.Correct(t.Context(), firstCart.ID, idem.Succeeded(result), append(opts, inCheckout)...)
	}
	wantError(t, correct(1), idem.ErrConfig)
	wantError(t, correct(2, idem.IfUnchanged(unknown)), idem.ErrConfig)
	testenv.Must(t, correct(501, idem.IfUnchanged(wrong)))
	wantError(t, correct(3, idem.IfUnchanged(wrong)), idem.ErrConfig)
	if got, err := pay(t.Context(), firstCart); got != 501 || err != nil {
		t.Errorf("got %d, %v; want 501", got, err)
	}
}

func TestFailureThatWasNoneRunsAgainWithoutItsFinishedSteps(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain }))
	c := new(checkout)
	pay := c.halfDone(t, op)

	seen := cartRecord(t, op, driver.StateCompleted)
	testenv.Must(t, op.Correct(t.Context(), firstCart.ID, idem.NotRun(), inCheckout, idem.IfUnchanged(seen)))
	_, err := pay(t.Context(), firstCart)
	testenv.Must(t, err)
	c.wantOneCharge(t)
}

func TestResolveRefusesAResultOfAnotherType(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtMostOnce)
	_, _ = idem.Execute(t.Context(), "pay-42", (&charge{Err: context.DeadlineExceeded}).Run, idem.On(op))
	wantError(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded("booked")), idem.ErrConfig)

	new(checkout).halfDone(t, op)
	restarted := operationOn(t, store, idem.AtMostOnce)
	_, err := idem.Wrap(restarted, "checkout", cartID, new(checkout).run, idem.WithoutFingerprint())
	testenv.Must(t, err)
	wantError(t, restarted.Resolve(t.Context(), firstCart.ID, idem.Succeeded("booked"), inCheckout), idem.ErrConfig)
}

func TestResolveLearnsTheResultTypeFromARefusedRetry(t *testing.T) {
	t.Parallel()
	store, pay := stores.Memory(t), &charge{Err: context.DeadlineExceeded}
	wantCall(t, pay, operationOn(t, store, idem.AtMostOnce), context.DeadlineExceeded)

	restarted := operationOn(t, store, idem.AtMostOnce)
	wantCall(t, pay, restarted, idem.ErrOutcomeUnknown)
	wantError(t, restarted.Resolve(t.Context(), "pay-42", idem.Succeeded("booked")), idem.ErrConfig)
}

func TestResolveEndsAnUnfinishedCallWithTheRetentionOfItsFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce)
		new(checkout).halfDone(t, op, idem.Resumable(), idem.WithRetention(week))
		testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.Failed(errDeclined), inCheckout))
		if left := cartRecord(t, op, driver.StateCompleted).LifeLeft; left != week {
			t.Errorf("the outcome is kept for %v, want %v", left, week)
		}
	})
}

func TestCorrectKeepsALongerLifeUnlessTheProgramChoseOne(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		with    idem.Option
		outcome idem.Outcome
		want    time.Duration
	}{
		"a result":              {idem.WithFailureRetention(time.Hour), idem.Succeeded(nil), week},
		"a failure":             {idem.WithWait(0), idem.Failed(errDeclined), week},
		"a short-lived failure": {idem.WithFailureRetention(time.Hour), idem.Failed(errDeclined), time.Hour},
		"a chosen retention":    {idem.WithRetention(time.Hour), idem.Succeeded(nil), time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(time.Hour))
				succeed := func(context.Context) error { return nil }
				testenv.Must(t, idem.Do(t.Context(), firstCart.ID, succeed, idem.On(op), inCheckout, idem.WithRetention(week)))

				corrector, err := op.With(tc.with)
				testenv.Must(t, err)
				seen := cartRecord(t, op, driver.StateCompleted)
				testenv.Must(t, corrector.Correct(t.Context(), firstCart.ID, tc.outcome, inCheckout, idem.IfUnchanged(seen)))
				if left := cartRecord(t, op, driver.StateCompleted).LifeLeft; left != tc.want {
					t.Errorf("the outcome is kept for %v, want %v", left, tc.want)
				}
			})
		})
	}
}

func TestFunctionThatWrapsACopyOnlyLengthensAResolvedOutcome(t *testing.T) {
	t.Parallel()
	for ofCopy, want := range map[time.Duration]time.Duration{time.Hour: week, 2 * week: 2 * week} {
		synctest.Test(t, func(t *testing.T) {
			op := memoryOperation(t, idem.AtMostOnce, idem.WithRetention(week))
			changed, err := op.With(idem.WithRetention(ofCopy))
			testenv.Must(t, err)
			new(checkout).halfDone(t, changed)
			testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))
			if left := cartRecord(t, op, driver.StateCompleted).LifeLeft; left != want {
				t.Errorf("the outcome is kept for %v, want %v", left, want)
			}
		})
	}
}

func TestForgetLeavesAnOutcomeThatArrivedAfterTheLook(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtMostOnce)
	other := operationOn(t, store, idem.AtMostOnce)
	new(checkout).halfDone(t, op)
	seen := cartRecord(t, op, driver.StateUncertain)
	testenv.Must(t, other.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))

	wantError(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfUnchanged(seen)), idem.ErrConfig)
	wantError(t, other.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfUnchanged(seen)), idem.ErrConfig)
	seen = cartRecord(t, op, driver.StateCompleted)
	testenv.Must(t, op.Forget(t.Context(), firstCart.ID, inCheckout, idem.IfUnchanged(seen)))
}

func TestResolveKnowsTheRetentionOfEveryWrappedFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtMostOnce, idem.WithRetention(day))
		new(checkout).halfDone(t, op, idem.WithRetention(week))
		for _, name := range []string{"checkout", "refund"} {
			testenv.Must(t, testenv.ErrorOf(idem.Wrap(op, name, cartID, new(checkout).run, idem.WithRetention(week), idem.WithoutFingerprint())))
		}

		testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))
		if left := cartRecord(t, op, driver.StateCompleted).LifeLeft; left != week {
			t.Errorf("the outcome lasts %v, want a week", left)
		}
	})
}

func TestResolveDoesNotGuessTheResultTypeOfASharedName(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	new(checkout).halfDone(t, operationOn(t, store, idem.AtMostOnce))

	restarted := operationOn(t, store, idem.AtMostOnce)
	returnsText := func(context.Context, cart) (string, error) { return "", nil }
	testenv.Must(t, testenv.ErrorOf(idem.Wrap(restarted, "checkout", cartID, new(checkout).run, idem.WithoutFingerprint())))
	for range 2 {
		testenv.Must(t, testenv.ErrorOf(idem.Wrap(restarted, "checkout", cartID, returnsText, idem.WithoutFingerprint())))
	}
	testenv.Must(t, restarted.Resolve(t.Context(), firstCart.ID, idem.Succeeded(500), inCheckout))
}
