package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// fallbackCases are what a function does after the wallet declined. None of them finishes a step or
// stores an outcome.
var fallbackCases = map[string]struct {
	fallBack      func(ctx context.Context, cards *idem.Operation) error
	mayHaveEffect bool
}{
	"a step times out": {mayHaveEffect: true, fallBack: func(ctx context.Context, _ *idem.Operation) error {
		return sagaStep(ctx, "card", failsWith(context.DeadlineExceeded))
	}},
	"a nested call times out": {mayHaveEffect: true, fallBack: func(ctx context.Context, cards *idem.Operation) error {
		return idem.Do(ctx, "card", failsWith(context.DeadlineExceeded), idem.On(cards), idem.WithUniqueKeys())
	}},
	"a nested call succeeds": {mayHaveEffect: true, fallBack: func(ctx context.Context, cards *idem.Operation) error {
		return errors.Join(idem.Do(ctx, "card", failsWith(nil), idem.On(cards), idem.WithUniqueKeys()), spy.ErrCut)
	}},
	"a step is declined": {fallBack: func(ctx context.Context, _ *idem.Operation) error {
		return idem.Transient(sagaStep(ctx, "card", failsWith(errDeclined)))
	}},
	"a nested call in a step is declined": {fallBack: func(ctx context.Context, cards *idem.Operation) error {
		return idem.Transient(sagaStep(ctx, "card", func(ctx context.Context) error {
			return idem.Do(ctx, "card", failsWith(errDeclined), idem.On(cards), idem.WithUniqueKeys())
		}))
	}},
	"a step has no effect": {fallBack: func(ctx context.Context, _ *idem.Operation) error {
		return sagaStep(ctx, "card", func(ctx context.Context) error {
			run, _ := idem.FromContext(ctx)
			return errors.Join(spy.ErrCut, run.NoEffect())
		})
	}},
}

func TestStoredFailureLastsForTheRetentionOnlyIfItsFallbackMayHavePaid(t *testing.T) {
	t.Parallel()
	for name, c := range fallbackCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := stores.Memory(t)
				op := stores.Operation(t, "orders", store, idem.AtLeastOnce, namesDeclined, idem.WithRetention(2*week))
				cards := stores.Operation(t, "cards", store, idem.AtLeastOnce, namesDeclined)

				runs, walletRequests := 0, 0
				order, err := idem.Wrap(op, "order", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
					runs++
					_ = sagaStep(ctx, "wallet", func(context.Context) error { walletRequests++; return errDeclined })
					return 0, c.fallBack(ctx, cards)
				}, idem.Resumable())
				testenv.Must(t, err)

				_, _ = order(t.Context(), "k")
				time.Sleep(time.Hour)
				testenv.Must(t, op.ResumeOnce(t.Context()))
				if runs != 1 {
					t.Errorf("the function ran %d times before the retry, want 1, because Resume must leave it to its caller", runs)
				}

				time.Sleep(week)
				_, _ = order(t.Context(), "k")
				if replayed := walletRequests == 1; runs != 2 || replayed != c.mayHaveEffect {
					t.Errorf("after a week and %d runs, the wallet's decline was replayed: %v; want 2 runs and %v", runs, replayed, c.mayHaveEffect)
				}
			})
		})
	}
}

func TestStepCanceledWithAnotherStepsDeclineIsAHazard(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		form   returnForm
		hazard bool
	}{
		"the function returns the decline": {onlyDecline, true},
		"the function gives up on both":    {func(declined, canceled error) error { return idem.Permanent(errors.Join(declined, canceled)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			op := memoryOperation(t, idem.AtLeastOnce, namesDeclined, idem.WithLogger(log.Logger()))
			err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
				ctx, cancel := context.WithCancelCause(ctx) // like errgroup.WithContext
				defer cancel(nil)

				sent, canceled := make(chan struct{}), make(chan error)
				go func() {
					canceled <- sagaStep(ctx, "rent", func(ctx context.Context) error {
						close(sent)
						<-ctx.Done()
						return fmt.Errorf("POST /payments: %w", context.Cause(ctx)) // like net/http
					})
				}()
				<-sent
				declined := sagaStep(ctx, "power", failsWith(errDeclined))
				cancel(declined)
				return c.form(declined, <-canceled)
			}, idem.On(op))

			if !errors.Is(err, errDeclined) {
				t.Errorf("got %v, want the decline", err)
			}
			if got := log.Lines("idem: hazard", "is never retried") != nil; got != c.hazard {
				t.Errorf("the hazard was reported: %v, want %v", got, c.hazard)
			}
		})
	}
}

func TestSecondAttemptWithItsOwnNameRunsInALaterRun(t *testing.T) {
	t.Parallel()
	op, log := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	err := twice(t, op, func(ctx context.Context, first bool) error {
		if err := log.step(ctx, "charge", errDeclined); !errors.Is(err, errDeclined) {
			return err
		}
		if err := log.step(ctx, "top up", onlyIf(first, context.DeadlineExceeded)); err != nil {
			return err
		}
		return log.step(ctx, "charge after top-up", nil)
	})

	testenv.Must(t, err)
	log.want(t, "charge", "top up", "top up", "charge after top-up")
}
