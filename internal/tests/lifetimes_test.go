package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// These tests check the table of lifetimes in docs/reference/guarantees.md. They spell out each
// limit instead of using idem's constants, so that changing one fails a test. The cases that need a
// SQL store are in drivers/sql/internal/tests.

const (
	day    = 24 * time.Hour
	decade = 3650 * day
)

// lifetime is the limit that a set of options should produce.
type lifetime struct {
	limit time.Duration
	opts  []idem.OperationOption
}

func lasts(limit time.Duration, opts ...idem.OperationOption) lifetime { return lifetime{limit, opts} }

// aroundLimit runs test on a fake clock, with a pause that ends a second before the limit and with
// one that ends a second after it. Each run starts over, because a retry can extend a record.
func aroundLimit(t *testing.T, name string, limit time.Duration, test func(t *testing.T, pause time.Duration, expired bool)) {
	t.Helper()
	for _, pause := range []time.Duration{limit - time.Second, limit + time.Second} {
		t.Run(name+" after "+pause.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { test(t, pause, pause > limit) })
		})
	}
}

// wantRepeatedOnlyIf checks that an effect happened twice if its record expired, and once
// otherwise.
func wantRepeatedOnlyIf[N int | int64](t *testing.T, expired bool, effect string, got N) {
	t.Helper()
	want := N(1)
	if expired {
		want = 2
	}
	if got != want {
		t.Errorf("got %d %s, want %d", got, effect, want)
	}
}

// wantCall calls c with the key "pay-42", and checks the call's error.
func wantCall(t *testing.T, c *charge, op *idem.Operation, want error, opts ...idem.ExecuteOption) {
	t.Helper()
	if _, err := idem.Execute(t.Context(), "pay-42", c.Run, append(opts, idem.On(op))...); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

// neverSent is a [spy.Hook] that leaves the store as it would be if the process crashed before the
// request.
func neverSent(context.Context, func() error) error { return nil }

func TestResultLastsForItsRetention(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]lifetime{
		"default":           lasts(day),
		"short retention":   lasts(time.Hour, idem.WithRetention(time.Hour)),
		"long retention":    lasts(week, idem.WithRetention(week)),
		"failure retention": lasts(day, idem.WithFailureRetention(time.Hour)),
	} {
		aroundLimit(t, name, want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op, c := memoryOperation(t, idem.AtLeastOnce, want.opts...), new(charge)
			wantCall(t, c, op, nil)

			time.Sleep(pause)
			wantCall(t, c, op, nil)
			wantRepeatedOnlyIf(t, expired, "runs", c.Runs.Load())
		})
	}
}

func TestStoredFailureLastsForItsRetention(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]lifetime{
		"default":           lasts(day),
		"retention":         lasts(week, idem.WithRetention(week)),
		"failure retention": lasts(time.Hour, idem.WithRetention(week), idem.WithFailureRetention(time.Hour)),
	} {
		aroundLimit(t, name, want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op, c := memoryOperation(t, idem.AtLeastOnce, want.opts...), &charge{Err: idem.Permanent(errDeclined)}
			wantCall(t, c, op, errDeclined)

			time.Sleep(pause)
			_, _ = idem.Execute(t.Context(), "pay-42", c.Run, idem.On(op))
			wantRepeatedOnlyIf(t, expired, "runs", c.Runs.Load())
		})
	}
}

func TestTombstoneLastsForItsDurationAfterTheOutcome(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "retry", day+week, func(t *testing.T, pause time.Duration, expired bool) {
		t.Helper()
		op, c := memoryOperation(t, idem.AtLeastOnce, idem.WithTombstone(week)), new(charge)
		wantCall(t, c, op, nil)

		time.Sleep(pause)
		wantCall(t, c, op, onlyIf(!expired, idem.ErrKeyExpired))
		wantRepeatedOnlyIf(t, expired, "runs", c.Runs.Load())
	})
}

func TestEveryAtMostOnceOutcomeLastsForeverByDefault(t *testing.T) {
	t.Parallel()
	for name, failure := range map[string]error{"result": nil, "failure": idem.Permanent(errDeclined), "unknown": context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			op, c := memoryOperation(t, idem.AtMostOnce), &charge{Err: failure}
			wantCall(t, c, op, failure)

			time.Sleep(decade)
			_, err := idem.Execute(t.Context(), "pay-42", c.Run, idem.On(op))
			if runs := c.Runs.Load(); runs != 1 {
				t.Errorf("%s: got %d runs and %v, want 1 run", name, runs, err)
			}
		})
	}
}

func TestUnknownOutcomeLastsForTheRetentionUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]lifetime{
		"short retention": lasts(day, idem.WithRetention(time.Hour)),
		"long retention":  lasts(week, idem.WithRetention(week)),
		"tombstone":       lasts(time.Hour+week, idem.WithRetention(time.Hour), idem.WithTombstone(week)),
	} {
		aroundLimit(t, name, want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op, c := memoryOperation(t, idem.AtMostOnce, want.opts...), &charge{Err: context.DeadlineExceeded}
			wantCall(t, c, op, context.DeadlineExceeded)

			time.Sleep(pause)
			c.Err = nil
			wantCall(t, c, op, onlyIf(!expired, idem.ErrOutcomeUnknown))
			wantRepeatedOnlyIf(t, expired, "runs", c.Runs.Load())
		})
	}
}

func TestUnknownOutcomeOfAHeldOrResumableCallLastsForever(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		held := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(day), idem.WithFailurePolicy(idem.PolicyHold))
		new(checkout).halfDone(t, held)
		resumed := memoryOperation(t, idem.AtMostOnce, idem.WithRetention(day), neverRan, reconcileAtOnce)
		new(checkout).halfDone(t, resumed, idem.Resumable())

		time.Sleep(decade)
		cartRecord(t, held, driver.StateUncertain)
		cartRecord(t, resumed, driver.StateUncertain)
	})
}

func TestFingerprintOfAReleasedCallLastsForTheRetentionButAtLeastADay(t *testing.T) {
	t.Parallel()
	for name, l := range map[string]lifetime{
		"default":         lasts(day),
		"short retention": lasts(day, idem.WithRetention(time.Hour)),
		"long retention":  lasts(week, idem.WithRetention(week)),
	} {
		aroundLimit(t, name, l.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op := memoryOperation(t, idem.AtLeastOnce, l.opts...)
			timedOut := charge{Err: context.DeadlineExceeded}
			wantCall(t, &timedOut, op, context.DeadlineExceeded, idem.WithFingerprint("alice"))

			time.Sleep(pause)
			wantCall(t, new(charge), op, onlyIf(!expired, idem.ErrMismatch), idem.WithFingerprint("bob"))
		})
	}
}

func TestFingerprintLastsTenMinutesAfterAnOperatorRecordsNotRun(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "other request", 10*time.Minute, func(t *testing.T, pause time.Duration, expired bool) {
		t.Helper()
		op := memoryOperation(t, idem.AtLeastOnce)
		timedOut := charge{Err: context.DeadlineExceeded}
		wantCall(t, &timedOut, op, context.DeadlineExceeded, idem.WithFingerprint("alice"))
		seen, _, err := op.Inspect(t.Context(), "pay-42")
		testenv.Must(t, err)
		testenv.Must(t, op.Correct(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(seen)))

		time.Sleep(pause)
		wantCall(t, new(charge), op, onlyIf(!expired, idem.ErrMismatch), idem.WithFingerprint("bob"))
	})
}

func TestRecordOfAReleasedCallWithoutStepsLastsADay(t *testing.T) {
	t.Parallel()
	renamed := idem.WithFormerKey(func(_ string, scopes []string) (string, []string) { return "old", scopes })
	for name, retention := range map[string]time.Duration{"short retention": time.Hour, "long retention": week} {
		aroundLimit(t, name, day, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(retention))
			sentKeys := make(map[string]bool)
			pay := func(ctx context.Context) error {
				attempt, _ := idem.FromContext(ctx)
				sentKeys[attempt.StepKey("charge")] = true
				return nil
			}
			_ = idem.Do(t.Context(), "old", func(ctx context.Context) error { return errors.Join(pay(ctx), context.DeadlineExceeded) }, idem.On(op))

			time.Sleep(pause)
			testenv.Must(t, idem.Do(t.Context(), "new", pay, idem.On(op), renamed))
			wantRepeatedOnlyIf(t, expired, "keys at the provider", len(sentKeys))
		})
	}
}

// stepCounter has a function that finishes a Step and a StepOn, and then returns err.
type stepCounter struct {
	charge charge
	ledger *bookkeeper
	err    error
}

func (s *stepCounter) run(ctx context.Context) error {
	if _, err := idem.Step(ctx, "charge", s.charge.Run); err != nil {
		return err
	}
	if err := s.ledger.book(ctx); err != nil {
		return err
	}
	return s.err
}

// wantCall calls c with firstCart's key, and checks the call's error.
func (s *stepCounter) wantCall(t *testing.T, op *idem.Operation, want error) {
	t.Helper()
	if err := idem.Do(t.Context(), firstCart.ID, s.run, idem.On(op), inCheckout); !errors.Is(err, want) {
		t.Errorf("got %v, want %v", err, want)
	}
}

func (s *stepCounter) wantRepeatedOnlyIf(t *testing.T, expired bool) {
	t.Helper()
	wantRepeatedOnlyIf(t, expired, "charges", s.charge.Runs.Load())
	wantRepeatedOnlyIf(t, expired, "commits", s.ledger.commits)
}

func TestStepsOfAReleasedCallLastForTheRetentionAfterItsLastRun(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]lifetime{
		"default":         lasts(day),
		"short retention": lasts(day, idem.WithRetention(time.Hour)),
		"long retention":  lasts(week, idem.WithRetention(week)),
		"tombstone":       lasts(day+week, idem.WithTombstone(week)),
	} {
		aroundLimit(t, name, want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op := memoryOperation(t, idem.AtLeastOnce, want.opts...)
			steps := &stepCounter{ledger: newBookkeeper(t), err: context.DeadlineExceeded}
			steps.wantCall(t, op, context.DeadlineExceeded)
			time.Sleep(want.limit - time.Second)
			steps.wantCall(t, op, context.DeadlineExceeded)

			time.Sleep(pause)
			steps.err = nil
			steps.wantCall(t, op, nil)
			steps.wantRepeatedOnlyIf(t, expired)
		})
	}
}

func TestStepsOfACrashedCallLastForTheRetentionAfterItsLease(t *testing.T) {
	t.Parallel()
	const lease, maxLease = 30 * time.Second, time.Hour
	for name, want := range map[string]lifetime{
		"default":         lasts(day + maxLease),
		"short retention": lasts(day+maxLease, idem.WithRetention(time.Hour)),
		"long retention":  lasts(week, idem.WithRetention(week)),
		"tombstone":       lasts(day+week, idem.WithTombstone(week)),
	} {
		aroundLimit(t, name, lease+want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			store := spy.New(t)
			op := operationOn(t, store, idem.AtLeastOnce, want.opts...)
			steps := &stepCounter{ledger: newBookkeeper(t), err: context.DeadlineExceeded}
			store.Set(&store.ReleaseHook, neverSent)
			steps.wantCall(t, op, context.DeadlineExceeded)
			cartRecord(t, op, driver.StateClaimed)

			// Unlike a released record, a stuck one counts until the store deletes it.
			time.Sleep(pause)
			testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 100})))
			steps.err = nil
			steps.wantCall(t, op, nil)
			steps.wantRepeatedOnlyIf(t, expired)
		})
	}
}

func TestStepsOfAResumableCallLastUntilItEnds(t *testing.T) {
	t.Parallel()
	for _, release := range []spy.Hook{nil, neverSent} {
		synctest.Test(t, func(t *testing.T) {
			store, c := spy.New(t), new(checkout)
			store.Set(&store.ReleaseHook, release)
			pay := c.halfDone(t, operationOn(t, store, idem.AtLeastOnce), idem.Resumable())

			time.Sleep(decade)
			testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 100})))
			testenv.Must(t, testenv.ErrorOf(pay(t.Context(), firstCart)))
			c.wantOneCharge(t)
		})
	}
}

func TestJobAndItsStepsLastUntilItEnds(t *testing.T) {
	t.Parallel()
	for _, release := range []spy.Hook{nil, neverSent} {
		synctest.Test(t, func(t *testing.T) {
			store, c := spy.New(t), new(checkout)
			op := operationOn(t, store, idem.AtLeastOnce)
			enqueue, err := idem.Later(op, "checkout", cartID, func(ctx context.Context, in cart) error {
				store.Set(&store.ReleaseHook, release) // no earlier, because storing a job also sends a release
				return testenv.ErrorOf(c.run(ctx, in))
			}, idem.WithoutFingerprint())
			testenv.Must(t, err)
			c.down.Store(true)
			testenv.Must(t, enqueue(t.Context(), firstCart))
			synctest.Wait()
			c.wantOneCharge(t)

			time.Sleep(decade)
			testenv.Must(t, testenv.ErrorOf(store.Purge(t.Context(), driver.PurgeParams{Limit: 100})))
			c.down.Store(false)
			testenv.Must(t, op.ResumeOnce(t.Context()))
			cartRecord(t, op, driver.StateCompleted)
			c.wantOneCharge(t)
		})
	}
}

func TestStepsOfACorrectedFailureLastTwoDays(t *testing.T) {
	t.Parallel()
	// A finished step is kept an extra hour (WithMaxLease), but by then, a step without a result is
	// already refused.
	for name, c := range map[string]struct {
		limit      time.Duration
		retrySteps []string
	}{
		"finished step": {2*day + time.Hour, []string{"reserve"}},
		"next step":     {2 * day, []string{"reserve", "pay"}},
	} {
		aroundLimit(t, name, c.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			op, steps := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(week)), new(stepLog)
			_ = idem.Do(t.Context(), firstCart.ID, func(ctx context.Context) error {
				testenv.Must(t, steps.step(ctx, "reserve", nil))
				return idem.Permanent(errDeclined)
			}, idem.On(op), inCheckout)

			time.Sleep(pause)
			declined := cartRecord(t, op, driver.StateCompleted)
			testenv.Must(t, op.Correct(t.Context(), firstCart.ID, idem.NotRun(), inCheckout, idem.IfUnchanged(declined)))
			err := idem.Do(t.Context(), firstCart.ID, func(ctx context.Context) error {
				for _, step := range c.retrySteps {
					if err := steps.step(ctx, step, nil); err != nil {
						return err
					}
				}
				return nil
			}, idem.On(op), inCheckout)

			if expired {
				wantError(t, err, idem.ErrOutcomeUnknown)
				steps.want(t, "reserve")
			} else {
				testenv.Must(t, err)
				steps.want(t, c.retrySteps...)
			}
		})
	}
}

func TestStepsLastNoLongerThanTheirCallsStoredFailure(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "retry", day, func(t *testing.T, pause time.Duration, expired bool) {
		t.Helper()
		op := memoryOperation(t, idem.AtLeastOnce)
		steps := &stepCounter{ledger: newBookkeeper(t), err: idem.Permanent(errDeclined)}
		steps.wantCall(t, op, errDeclined)

		time.Sleep(pause)
		_ = idem.Do(t.Context(), firstCart.ID, steps.run, idem.On(op), inCheckout)
		steps.wantRepeatedOnlyIf(t, expired)
	})
}

func TestCommitRecordLastsTwoDaysLongerThanTheRetention(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]lifetime{
		"default":         lasts(3 * day),
		"short retention": lasts(3*day, idem.WithRetention(time.Hour)),
		"long retention":  lasts(week+2*day, idem.WithRetention(week)),
		"tombstone":       lasts(week+3*day, idem.WithTombstone(week)),
	} {
		aroundLimit(t, name, want.limit, func(t *testing.T, pause time.Duration, expired bool) {
			t.Helper()
			ledger := newBookkeeper(t)
			payOut := resumable(t, memoryOperation(t, idem.AtLeastOnce, want.opts...), ledger.book)
			committed := time.Now()
			ledger.interrupt(t, payOut)

			time.Sleep(pause - time.Since(committed))
			ledger.want(t, payOut(t.Context()), onlyIf(expired, idem.ErrOutcomeUnknown), 1)
		})
	}
}

func TestCommitRecordLastsForeverUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger := newBookkeeper(t)
		payOut := resumable(t, memoryOperation(t, idem.AtMostOnce, neverRan, reconcileAtOnce), ledger.book)
		ledger.interrupt(t, payOut)

		time.Sleep(decade)
		ledger.want(t, payOut(t.Context()), nil, 1)
	})
}

func TestResumeGivesUpADayAfterTheFirstRun(t *testing.T) {
	t.Parallel()
	aroundLimit(t, "resumed", day, func(t *testing.T, pause time.Duration, expired bool) {
		t.Helper()
		op, c := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(week)), new(checkout)
		c.halfDone(t, op, idem.Resumable())
		time.Sleep(pause / 2)
		c.down.Store(true)
		testenv.Must(t, op.ResumeOnce(t.Context()))

		time.Sleep(pause / 2)
		c.down.Store(false)
		testenv.Must(t, op.ResumeOnce(t.Context()))
		if expired {
			cartRecord(t, op, driver.StateUncertain)
		} else {
			cartRecord(t, op, driver.StateCompleted)
		}
		c.wantOneCharge(t)
	})
}
