// These tests cover the lease between a function's return and the end of its claim.

package engine_test

import (
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

const defaultLease = idem.DefaultLeaseTTL

// queuedFor returns a hook that holds requests back until d from now, as a full pool would.
func queuedFor(d time.Duration) spy.Hook {
	free := time.Now().Add(d)
	return func(ctx context.Context, do func() error) error {
		wait.Sleep(ctx, time.Until(free))
		return do()
	}
}

// failingAfter returns a hook that takes d to fail with err.
func failingAfter(d time.Duration, err error) spy.Hook {
	return func(ctx context.Context, _ func() error) error {
		if !wait.Sleep(ctx, d) {
			return ctx.Err()
		}
		return err
	}
}

// onEachKindOfWait runs test in a bubble for each way in which an outcome's attempt can run out of
// time.
func onEachKindOfWait(t *testing.T, test func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context)) {
	t.Helper()
	for name, row := range map[string]struct {
		limitsRequests bool
		deadline       time.Duration
	}{
		"reply, patient caller":        {false, time.Hour},
		"reply, impatient caller":      {false, time.Second},
		"connection, patient caller":   {true, time.Hour},
		"connection, impatient caller": {true, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := withTraits{spy.New(t), traits.NewHolder(traits.Traits{LimitsRequests: row.limitsRequests})}
				test(t, store.Driver, store, timeoutAfter(t, row.deadline))
			})
		})
	}
}

func TestLeaseIsRenewedWhileItsOutcomeWaits(t *testing.T) {
	t.Parallel()
	onEachKindOfWait(t, func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context) {
		t.Helper()
		op, rival := operationOn(t, d, idem.AtLeastOnce), operationOn(t, store.Store, idem.AtLeastOnce)
		store.CompleteHook = queuedFor(5 * defaultLease)
		result := startCall(ctx, op, succeed)
		for range 4 {
			time.Sleep(defaultLease + time.Second)
			wantMatch(t, call(t.Context(), rival, forbidden(t)), idem.ErrInProgress)
		}
		testenv.Must(t, <-result)
		testenv.Must(t, drain(op, 2*defaultLease))
		wantEqual(t, "state", recordOf(t, rival).State, driver.StateCompleted)
		wantNoMoreRenewals(t, store)
	})
}

func TestLeaseIsRenewedWhileTheClientTimesOut(t *testing.T) {
	t.Parallel()
	for _, timeout := range []error{
		&net.OpError{Op: "read", Err: os.ErrDeadlineExceeded}, &net.OpError{Op: "read", Err: context.DeadlineExceeded}, os.ErrDeadlineExceeded,
	} {
		synctest.Test(t, func(t *testing.T) {
			store := spy.New(t)
			op := operationOn(t, store, idem.AtLeastOnce)
			store.CompleteHook = failingAfter(3*time.Second, timeout)
			testenv.Must(t, call(t.Context(), op, succeed))
			time.Sleep(2 * defaultLease)
			wantMatch(t, call(t.Context(), operationOn(t, store.Store, idem.AtLeastOnce), forbidden(t)), idem.ErrInProgress)
			store.Set(&store.CompleteHook, nil)
			testenv.Must(t, drain(op, time.Minute))
		})
	}
}

func TestWaitingOutcomeKeepsItsLeaseAfterOneBrokenConnection(t *testing.T) {
	t.Parallel()
	onEachKindOfWait(t, func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context) {
		t.Helper()
		op, rival := operationOn(t, d, idem.AtLeastOnce), operationOn(t, store.Store, idem.AtLeastOnce)
		queued := queuedFor(3 * defaultLease)
		var attempts atomic.Int32
		store.CompleteHook = func(ctx context.Context, do func() error) error {
			if attempts.Add(1) == 1 {
				return spy.ErrCut
			}
			return queued(ctx, do)
		}
		result := startCall(ctx, op, succeed)
		time.Sleep(2 * defaultLease)
		wantMatch(t, call(t.Context(), rival, forbidden(t)), idem.ErrInProgress)
		testenv.Must(t, <-result)
		testenv.Must(t, drain(op, 2*defaultLease))
		wantEqual(t, "state", recordOf(t, rival).State, driver.StateCompleted)
	})
}

func TestOutcomeThatTheStoreRejectsFreesItsKeyAfterOneLease(t *testing.T) {
	t.Parallel()
	for name, rejection := range map[string]spy.Hook{
		"at once": spy.Fails,
		"slowly":  failingAfter(4*time.Second, spy.ErrCut),
		"as busy": refusing(driver.ErrBusy),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEachKindOfWait(t, func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context) {
				t.Helper()
				op, pay := operationOn(t, d, idem.AtLeastOnce), new(charge)
				store.CompleteHook = rejection
				result := startCall(ctx, op, succeed)
				time.Sleep(defaultLease + time.Second)
				_, err := idem.Execute(t.Context(), "pay-42", pay.run, idem.On(operationOn(t, store.Store, idem.AtLeastOnce)))
				wantMatch(t, err, nil)
				wantEqual(t, "runs of the retry", pay.runs.Load(), 1)

				store.Set(&store.CompleteHook, nil)
				testenv.Must(t, <-result)
				testenv.Must(t, drain(op, time.Minute))
			})
		})
	}
}

func TestOutcomeThatWaitsForeverHoldsItsKeyOnlyUntilMaxLease(t *testing.T) {
	t.Parallel()
	onEachKindOfWait(t, func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context) {
		t.Helper()
		op := operationOn(t, d, idem.AtLeastOnce, idem.WithMaxLease(3*defaultLease))
		store.CompleteHook = queuedFor(5 * defaultLease)
		testenv.Must(t, call(ctx, op, succeed))
		time.Sleep(time.Until(recordOf(t, op).ClaimedAt.Add(3*defaultLease + time.Second)))
		wantMatch(t, call(t.Context(), operationOn(t, store.Store, idem.AtLeastOnce), returning(io.EOF)), io.EOF)
		testenv.Must(t, drain(op, 5*defaultLease))
	})
}

func TestLeaseIsNotRenewedWhileItsReleaseWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.ReleaseHook = queuedFor(defaultLease - time.Second)
		wantMatch(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), returning(io.EOF)), io.EOF)
		wantEqual(t, "renewals", store.Renewals.Load(), 0)
	})
}

// A store reads the record before it marks the outcome as unknown, and starts over if a renewal came
// between the two requests, as one always would in a long queue.
func TestLeaseIsNotRenewedWhileAnUnknownOutcomeWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.CompleteHook = queuedFor(defaultLease - time.Second)
		op := operationOn(t, store, idem.AtMostOnce)
		wantMatch(t, call(t.Context(), op, returning(io.EOF)), io.EOF)
		wantEqual(t, "renewals", store.Renewals.Load(), 0)
		wantEqual(t, "state", recordOf(t, op).State, driver.StateUncertain)
	})
}

func TestLostLeaseIsNotRenewedForItsOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.RenewHook = refusing(driver.ErrLost)
		store.CompleteHook = queuedFor(defaultLease)
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), sleeping(defaultLease/2)))
		wantEqual(t, "renewals", store.Renewals.Load(), 1)
	})
}

func TestWaitingRenewalStartsOverBehindTheOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		const runTime = defaultLease/3 + time.Second
		queued, ahead := queuedFor(runTime+5*time.Second), make(chan error, 2)
		store.CompleteHook = queued
		store.RenewHook = func(ctx context.Context, do func() error) error {
			isAhead := store.Completions.Load() == 0
			err := queued(ctx, do)
			if isAhead {
				ahead <- err
			}
			return err
		}
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), sleeping(runTime)))
		wantMatch(t, <-ahead, context.Canceled)
		wantEqual(t, "renewals", store.Renewals.Load(), 2)
	})
}

func TestOutcomeThatIsSoonStoredNeedsNoRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.CompleteHook = queuedFor(defaultLease/3 + 3*time.Second)
		testenv.Must(t, call(t.Context(), operationOn(t, store, idem.AtLeastOnce), sleeping(defaultLease/3-time.Millisecond)))
		wantEqual(t, "renewals", store.Renewals.Load(), 0)
	})
}

func TestLeaseThatIsNearlyOverIsStillRenewedForItsOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.RenewHook = spy.Fails
		store.CompleteHook = queuedFor(defaultLease + 5*time.Second)
		result := startCall(t.Context(), operationOn(t, store, idem.AtLeastOnce), func(context.Context) error {
			time.Sleep(defaultLease - defaultLease/10 - time.Second)
			store.Set(&store.RenewHook, nil)
			return nil
		})
		time.Sleep(defaultLease + time.Second)
		wantMatch(t, call(t.Context(), operationOn(t, store.Store, idem.AtLeastOnce), forbidden(t)), idem.ErrInProgress)
		testenv.Must(t, <-result)
	})
}

func TestRenewalThatArrivesAfterItsOutcomeReportsNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, seen := spy.New(t), new(notices)
		store.CompleteHook = answersAfter(4900 * time.Millisecond)
		op := operationOn(t, store, idem.AtMostOnce, seen.observer())
		testenv.Must(t, call(t.Context(), op, sleeping(defaultLease/3-time.Second)))
		wantEqual(t, "renewals", store.Renewals.Load(), 1)
		wantEqual(t, "notices", len(seen.all), 0)
		wantEqual(t, "state", recordOf(t, op).State, driver.StateCompleted)
	})
}

func TestHungRenewalDelaysNeitherTheCallNorDrain(t *testing.T) {
	t.Parallel()
	onEachKindOfWait(t, func(t *testing.T, store *spy.Driver, d driver.Driver, ctx context.Context) {
		t.Helper()
		const storedAfter = defaultLease/3 + time.Second
		op, began := operationOn(t, d, idem.AtLeastOnce), time.Now()
		store.CompleteHook = queuedFor(storedAfter)
		store.RenewHook = unanswered
		testenv.Must(t, call(ctx, op, succeed))
		testenv.Must(t, drain(op, time.Minute))
		wantEqual(t, "time until Drain returned", time.Since(began), storedAfter)
		wantEqual(t, "renewals", store.Renewals.Load(), 1)
		wantNoMoreRenewals(t, store)
	})
}

func wantNoMoreRenewals(t *testing.T, store *spy.Driver) {
	t.Helper()
	before := store.Renewals.Load()
	time.Sleep(2 * defaultLease)
	wantEqual(t, "later renewals", store.Renewals.Load()-before, 0)
}
