package engine_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func timingOutInAStep(ctx context.Context) error {
	return step(ctx, "charge", returning(context.DeadlineExceeded))
}

func TestFindingFromBeforeTheLastRunDoesNotLiftTheWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := windowed(t, spy.New(t))
		timeOut := askingProvider(context.DeadlineExceeded)
		_ = call(t.Context(), op, timeOut)
		seen := recordOf(t, op)
		_ = call(t.Context(), op, timeOut)
		time.Sleep(afterWindow)

		wantError(t, op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(seen)), idem.ErrConfig)
		wantError(t, call(t.Context(), op, forbidden(t)), idem.ErrOutcomeUnknown)
	})
}

// heldReleaseDriver keeps back the release of pay-42, as if its run were still going.
type heldReleaseDriver struct {
	*spy.Driver

	held driver.ReleaseParams
}

func (d *heldReleaseDriver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if p.Key.ID != "pay-42" {
		return d.Driver.Release(ctx, p)
	}
	d.held = p
	return driver.ReleaseResult{}, nil
}

func TestFindingAboutAStepIsRefusedIfAnOverdueRunEndedSinceItWasInspected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &heldReleaseDriver{Driver: spy.New(t)}
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithRerunWindow(time.Hour), idem.WithRetention(orderRetention))
		_ = call(t.Context(), op, timingOutInAStep)
		time.Sleep(2 * time.Hour)
		seen := recordOf(t, op)
		testenv.Must(t, testenv.ErrorOf(store.Driver.Release(t.Context(), store.held)))

		settle := func(seen idem.Record) error {
			return op.Resolve(t.Context(), "pay-42", idem.Succeeded(1), idem.AtStep("charge"), idem.IfUnchanged(seen))
		}
		testenv.WantMessage(t, settle(seen), "changed")
		testenv.Must(t, settle(recordOf(t, op)))
	})
}

// Writing the outcome again would free the step for a moment, in which a retry could run it.
func TestRepeatedFindingAboutAStepWritesNothing(t *testing.T) {
	t.Parallel()
	store := spy.New(t)
	op := windowed(t, store)
	_ = call(t.Context(), op, timingOutInAStep)
	settle := func() error { return op.Resolve(t.Context(), "pay-42", idem.Succeeded(1), idem.AtStep("charge")) }
	testenv.Must(t, settle())

	claims := store.Claims.Load()
	testenv.Must(t, settle())
	wantEqual(t, "further claims", store.Claims.Load()-claims, 0)
}
