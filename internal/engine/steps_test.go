package engine_test

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func TestNoEffectCoversTheStepsAroundAndInsideItsCaller(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		fn   func(context.Context) error
		want bool
	}{
		"no declaration": {fn: returning(io.EOF)},
		"declared by an inner step": {want: true, fn: func(ctx context.Context) error {
			return step(ctx, "send", func(ctx context.Context) error { return cmp.Or(attemptOf(ctx).NoEffect(), io.EOF) })
		}},
		"declared with the outer context": {want: true, fn: func(ctx context.Context) error {
			return step(ctx, "send", func(context.Context) error { return cmp.Or(attemptOf(ctx).NoEffect(), io.EOF) })
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				res, err := idem.ExecuteResult(t.Context(), "pay-42", func(ctx context.Context) (int, error) {
					return 0, step(ctx, "charge", row.fn)
				}, idem.On(memoryOperation(t, idem.AtMostOnce)))
				wantMatch(t, err, io.EOF)
				wantEqual(t, "NoEffect", res.NoEffect, row.want)
				wantEqual(t, "LeftUnknown", res.LeftUnknown, !row.want)
			})
		})
	}
}

func TestFirstRunMayBeginAStepHoweverLongItTakes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, minimalDriver{newMemory(t)}, idem.AtLeastOnce, idem.WithMaxLease(2*engine.StepLife))
		testenv.Must(t, call(t.Context(), op, func(ctx context.Context) error {
			time.Sleep(engine.StepLife + time.Hour)
			return step(ctx, "charge", succeed)
		}))
	})
}

func TestLateRetryKnowsThatAnEarlierRunBeganAStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		seen := new(notices)
		op := memoryOperation(t, idem.AtLeastOnce, seen.observer())
		_ = call(t.Context(), op, func(ctx context.Context) error { return step(ctx, "charge", returning(io.EOF)) })
		time.Sleep(engine.StepRetention - time.Hour)

		testenv.Must(t, call(t.Context(), op, func(ctx context.Context) error {
			_ = step(ctx, "charge", returning(errDeclined))
			return step(ctx, "invoice", succeed)
		}))
		seen.want(t, idem.NoticeHazard, 1, "an earlier run also started")
	})
}

func TestRecordsOfARolledBackStepAreNotKeptForTheWholeRetentionPeriod(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := newMemory(t)
		ledger := operationOn(t, newDatabase(t), idem.ExactlyOnce)
		err := call(t.Context(), operationOn(t, store, idem.AtLeastOnce, idem.WithRetention(10*engine.StepRetention)), func(ctx context.Context) error {
			return testenv.ErrorOf(idem.StepOn(ctx, ledger, "debit", (&charge{err: io.EOF}).run))
		})
		wantMatch(t, err, io.EOF)

		wantRecordsAfter := func(d time.Duration, want int) {
			time.Sleep(d)
			page, err := store.List(t.Context(), driver.ListParams{Limit: 10})
			testenv.Must(t, err)
			wantEqual(t, "records after "+d.String(), len(page.Records), want)
		}
		wantRecordsAfter(time.Hour, 1)
		wantRecordsAfter(engine.StepRetention, 0)
	})
}

func TestExpectedRetryKeepsAnOldKeyOnlyIfItsStepsLastAsLong(t *testing.T) {
	t.Parallel()
	const gap = 2 * engine.StepRetention
	for _, keepsSteps := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store := newMemory(t)
			op := operationOn(t, store, idem.AtLeastOnce)
			if !keepsSteps {
				op = operationOn(t, minimalDriver{store}, idem.AtLeastOnce)
			}
			for began := time.Now(); time.Since(began) <= gap; {
				_ = call(t.Context(), op, returning(io.EOF))
				time.Sleep(engine.StepRetention / 2)
			}
			_ = call(t.Context(), op, func(ctx context.Context) error {
				engine.FromContext(ctx).ExpectRetry(gap)
				return io.EOF
			})
			time.Sleep(gap - time.Hour)
			wantEqual(t, "the key is kept", recordOf(t, operationOn(t, store, idem.AtLeastOnce)).Attempt > 0, keepsSteps)
		})
	}
}

func TestStepsFailureIsKeptLongerOnlyIfTheFallbackMayHaveHadAnEffect(t *testing.T) {
	t.Parallel()
	for _, noEffect := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			op := memoryOperation(t, idem.AtLeastOnce, idem.WithRetention(10*engine.StepRetention))
			wantMatch(t, call(t.Context(), op, func(ctx context.Context) error {
				wantMatch(t, step(ctx, "card", returning(errDeclined)), errDeclined)
				err := idem.Do(ctx, "wallet-42", returning(io.EOF), idem.On(op))
				if noEffect {
					testenv.Must(t, attemptOf(ctx).NoEffect())
				}
				return err
			}), io.EOF)

			time.Sleep(3 * engine.StepRetention)
			err := call(t.Context(), op, func(ctx context.Context) error { return step(ctx, "card", succeed) })
			wantEqual(t, "the card is tried again", err == nil, noEffect)
		})
	}
}

// keyLogger adds the key of the run in a line's context, as a service's log handler might.
type keyLogger struct{ slog.Handler }

func (h keyLogger) Handle(ctx context.Context, line slog.Record) error {
	if attempt, ok := idem.FromContext(ctx); ok {
		line.AddAttrs(slog.String("attempt_key", attempt.Key()))
	}
	return h.Handler.Handle(ctx, line)
}

func TestLogHandlerCanUseTheAttemptOfAStepThatLostItsLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log testenv.Log
		store := spy.New(t)
		store.RenewHook = refusing(driver.ErrLost)
		op := operationOn(t, store, idem.AtLeastOnce, idem.WithLogger(slog.New(keyLogger{log.Logger().Handler()})))
		_ = call(t.Context(), op, func(ctx context.Context) error {
			return step(context.WithoutCancel(ctx), "charge", sleeping(time.Minute))
		})
		log.WantLines(t, 2, "lease", "attempt_key=pay-42")
	})
}
