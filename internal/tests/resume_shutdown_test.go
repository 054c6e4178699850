package tests_test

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

// stopsDuringPostpone is a store whose process shuts down after a Postpone takes effect, but before
// the reply arrives.
type stopsDuringPostpone struct {
	*spy.Driver

	stop context.CancelFunc
}

func (s *stopsDuringPostpone) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	res, err := s.Driver.Postpone(ctx, p)
	s.stop()
	time.Sleep(time.Second)
	return res, err
}

func TestShutdownJustBeforeACallIsResumedDelaysItByOnlyALease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const lease = time.Minute
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		store := spy.New(t)
		c := new(checkout)

		stopping := operationOn(t, &stopsDuringPostpone{store, stop}, idem.AtLeastOnce, idem.WithLeaseTTL(lease))
		c.halfDone(t, stopping, idem.Resumable())
		time.Sleep(time.Hour) // the call's backoff ends
		testenv.Must(t, stopping.Resume(ctx))
		cartRecord(t, stopping, driver.StateReleased)

		next := operationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(lease))
		_, err := idem.Wrap(next, "checkout", cartID, c.run, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)
		resumeFor(t, next, lease+5*time.Second)

		cartRecord(t, next, driver.StateCompleted)
		c.wantOneCharge(t)
	})
}

func TestShutdownDoesNotCancelAResumedFunction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		new(checkout).halfDone(t, operationOn(t, store, idem.AtLeastOnce), idem.Resumable())

		resumeCtx, stop := context.WithCancel(t.Context())
		defer stop()
		op := operationOn(t, store, idem.AtLeastOnce)
		_, err := idem.Wrap(op, "checkout", cartID, func(ctx context.Context, in cart) (int, error) {
			stop()
			time.Sleep(time.Second)
			return in.Cents, ctx.Err()
		}, idem.Resumable(), idem.WithoutFingerprint())
		testenv.Must(t, err)

		testenv.Must(t, op.Resume(resumeCtx))
		cartRecord(t, op, driver.StateCompleted)
	})
}
