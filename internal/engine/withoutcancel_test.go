package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestWithoutCancelTheFunctionOutlivesItsCaller(t *testing.T) {
	t.Parallel()
	for _, op := range []*idem.Operation{
		memoryOperation(t, idem.AtLeastOnce, idem.WithoutCancel()),
		memoryOperation(t, idem.AtMostOnce, idem.WithoutCancel()),
	} {
		ctx, cancel := context.WithCancel(t.Context())
		pay := new(charge)
		res, err := idem.ExecuteResult(ctx, "pay-42", func(fn context.Context) (receipt, error) {
			cancel()
			if fn.Err() != nil {
				t.Errorf("%v: the function is cancelled: %v", op.Guarantee(), context.Cause(fn))
			}
			return pay.run(fn)
		}, idem.On(op))
		if err != nil || !res.Ran {
			t.Errorf("%v: %+v, %v", op.Guarantee(), res, err)
		}
		if err := op.Drain(t.Context()); err != nil {
			t.Error(err)
		}
		if again, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(op)); err != nil || again != res.Value {
			t.Errorf("%v: the duplicate gets %v, %v", op.Guarantee(), again, err)
		}
	}
}

func TestWithoutCancelTheFunctionOutlivesItsCallerIfTheStoreFails(t *testing.T) {
	t.Parallel()
	store := spy.New(t)
	store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error { return driver.ErrBusy }}
	op := operationOn(t, store, idem.AtLeastOnce, idem.WithoutCancel(), idem.WithFailOpen())
	ctx, cancel := context.WithCancel(t.Context())
	err := idem.Do(ctx, "pay-42", func(fn context.Context) error {
		cancel()
		return fn.Err()
	}, idem.On(op))
	if err != nil {
		t.Errorf("the function is cancelled: %v", err)
	}
}

func TestWithoutCancelTheFunctionIsCancelledIfItsLeaseIsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, spy.New(t), idem.AtLeastOnce, idem.WithoutCancel(), idem.WithMaxLease(time.Minute))
		_, err := idem.Execute(t.Context(), "pay-42", func(ctx context.Context) (receipt, error) {
			<-ctx.Done()
			return receipt{}, context.Cause(ctx)
		}, idem.On(op))
		wantError(t, err, idem.ErrLeaseLost)
	})
}

func TestWithoutCancelATimeLimitInsideTheFunctionAppliesToItsSteps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithoutCancel())
		err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := idem.Step(ctx, "charge", func(ctx context.Context) (int, error) {
				<-ctx.Done()
				return 0, ctx.Err()
			})
			return err
		}, idem.On(op))
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

func TestDrainWaitsForFunctionsThatOutliveTheirCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithoutCancel())
		finish, done := make(chan struct{}), false
		go func() {
			_ = idem.Do(t.Context(), "pay-42", func(context.Context) error {
				<-finish
				done = true
				return nil
			}, idem.On(op))
		}()
		synctest.Wait()
		limited, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantError(t, op.Drain(limited), idem.ErrStore)
		close(finish)
		if err := op.Drain(t.Context()); err != nil || !done {
			t.Errorf("Drain returns %v; the function has returned: %v", err, done)
		}
	})
}

func TestDrainDoesNotWaitForAFunctionInAnotherProcess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		here, elsewhere := operationOn(t, store, idem.AtMostOnce), operationOn(t, store, idem.AtMostOnce)
		finish := make(chan struct{})
		go func() {
			_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { <-finish; return nil }, idem.On(elsewhere))
		}()
		synctest.Wait()
		ctx, leave := context.WithCancel(t.Context())
		store.ClaimHooks = []spy.Hook{func(ctx context.Context, do func() error) error { _ = do(); leave(); return ctx.Err() }}
		_ = idem.Do(ctx, "pay-42", func(context.Context) error { return nil }, idem.On(here))
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := here.Drain(limited); err != nil {
			t.Error(err)
		}
		close(finish)
	})
}
