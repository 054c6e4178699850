package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func declinedAndTimedOut(ctx context.Context) error {
	return errors.Join(failedStep(ctx, "first", errDeclined), failedStep(ctx, "second", context.DeadlineExceeded))
}

func TestDeclineIsHiddenWhileAnotherStepMayStillSucceed(t *testing.T) {
	t.Parallel()
	inStep := func(ctx context.Context) error { return sagaStep(ctx, "pay", declinedAndTimedOut) }

	for name, c := range map[string]struct {
		fn           func(context.Context) error
		wantDeclined bool
	}{
		"joined":        {declinedAndTimedOut, false},
		"inside a step": {inStep, false},
		"only the decline is marked": {func(ctx context.Context) error {
			return errors.Join(idem.Permanent(failedStep(ctx, "first", errDeclined)), failedStep(ctx, "second", context.DeadlineExceeded))
		}, false},
		"one step is canceled, and another times out": {func(ctx context.Context) error {
			return errors.Join(declinedAndTimedOut(ctx), failedStep(ctx, "third", context.Canceled))
		}, false},
		"Transient around a step that hid the decline": {func(ctx context.Context) error { return idem.Transient(inStep(ctx)) }, false},

		"Transient around the join": {func(ctx context.Context) error { return idem.Transient(declinedAndTimedOut(ctx)) }, true},
		"Permanent around the join": {func(ctx context.Context) error { return idem.Permanent(declinedAndTimedOut(ctx)) }, true},
		"Permanent around a step that hid the decline": {func(ctx context.Context) error {
			return idem.Permanent(fmt.Errorf("pay: %w", inStep(ctx)))
		}, true},
		"Permanent around two levels of steps": {func(ctx context.Context) error {
			return idem.Permanent(sagaStep(ctx, "outer", func(ctx context.Context) error {
				return errors.Join(failedStep(ctx, "other", idem.Permanent(io.EOF)), inStep(ctx))
			}))
		}, true},
	} {
		op := memoryOperation(t, idem.AtLeastOnce, namesDeclined)
		if err := idem.Do(t.Context(), "k", c.fn, idem.On(op)); errors.Is(err, errDeclined) != c.wantDeclined || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: got %v, want the timeout, and the decline: %v", name, err, c.wantDeclined)
		}
		if err := idem.Do(t.Context(), "k", c.fn, idem.On(op)); errors.Is(err, errDeclined) != c.wantDeclined {
			t.Errorf("%s: the retry got %v, want the decline: %v", name, err, c.wantDeclined)
		}
	}
}

// A transport renders the handler's error before idem stores it.
func TestPermanentRevealsADeclineBeforeTheFunctionReturns(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, namesDeclined)
	var answer error
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
		answer = idem.Permanent(sagaStep(ctx, "pay", declinedAndTimedOut))
		return nil
	}, idem.On(op))

	if !errors.Is(answer, errDeclined) {
		t.Errorf("got %v, want errors.Is to find the decline", answer)
	}
}

func TestStepErrorThatTheFunctionMarksPermanentIsHiddenLikeADecline(t *testing.T) {
	t.Parallel()
	refusal := &fs.PathError{Op: "charge", Err: fs.ErrPermission}
	err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
		return errors.Join(idem.Permanent(failedStep(ctx, "first", refusal)), failedStep(ctx, "second", context.DeadlineExceeded))
	}, idem.On(memoryOperation(t, idem.AtLeastOnce)))

	if errors.As(err, new(*fs.PathError)) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want to find only the timeout in it", err)
	}
}

func TestDeclineIsHiddenIfTheCallerCancelsTheOtherStep(t *testing.T) {
	t.Parallel()
	ctx, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	err := idem.Do(ctx, "k", func(ctx context.Context) error {
		return errors.Join(failedStep(ctx, "first", errDeclined), sagaStep(ctx, "second", func(ctx context.Context) error {
			disconnect()
			<-ctx.Done()
			return ctx.Err()
		}))
	}, idem.On(memoryOperation(t, idem.AtLeastOnce, namesDeclined)))

	if errors.Is(err, errDeclined) || !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want to find only the cancellation in it", err)
	}
}

func TestDeclineIsHiddenIfTheStoreKeepsTheFallbackFromStarting(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		storeIsDown := false
		store := faults.Inject(stores.Memory(t), func(faults.Call) faults.CallFault { return faults.CallFault{Before: storeIsDown} })
		op := stores.Operation(t, "payouts", store, idem.AtLeastOnce, namesDeclined)

		err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
			declined := failedStep(ctx, "first", errDeclined)
			storeIsDown = true
			defer func() { storeIsDown = false }()
			return errors.Join(declined, failedStep(ctx, "second", nil))
		}, idem.On(op))

		if errors.Is(err, errDeclined) || !errors.Is(err, idem.ErrStore) {
			t.Errorf("got %v, want to find only ErrStore in it", err)
		}
	})
}
