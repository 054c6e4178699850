package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestSagaThatCancelsItsOwnWorkWithADeclineIsNotResumed(t *testing.T) {
	t.Parallel()
	type function = func(context.Context) (int, error)
	for name, run := range map[string]func(ctx context.Context, op, ledger *idem.Operation, quote function) (int, error){
		"Step": func(ctx context.Context, _, _ *idem.Operation, quote function) (int, error) {
			return idem.Step(ctx, "quote", quote)
		},
		"StepOn": func(ctx context.Context, _, ledger *idem.Operation, quote function) (int, error) {
			return idem.StepOn(ctx, ledger, "quote", quote)
		},
		"nested call": func(ctx context.Context, op, _ *idem.Operation, quote function) (int, error) {
			return idem.Execute(ctx, "quote", quote, idem.On(op))
		},
		"nested call in a nested call": func(ctx context.Context, op, _ *idem.Operation, quote function) (int, error) {
			return idem.Execute(ctx, "offer", func(ctx context.Context) (int, error) {
				return idem.Execute(ctx, "quote", quote, idem.On(op))
			}, idem.On(op))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				op, log := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
				ledger := stores.Operation(t, "ledger", inMemoryTransactions{spy.New(t)}, idem.ExactlyOnce,
					namesDeclined, idem.WithFailurePolicy(idem.PolicyRelease))
				fraudCheck := errDeclined
				order, err := idem.Wrap(op, "order", keyIsInput, func(ctx context.Context, _ string) (int, error) {
					testenv.Must(t, log.step(ctx, "create", nil))
					quoting, stop := context.WithCancelCause(ctx)
					defer stop(nil)
					_, err := run(quoting, op, ledger, func(ctx context.Context) (int, error) {
						if fraudCheck == nil {
							return 0, nil
						}
						stop(fraudCheck)
						<-ctx.Done()
						return 0, fmt.Errorf("get quote: %w", context.Cause(ctx))
					})
					if err != nil {
						return 0, err
					}
					return 0, log.step(ctx, "pay", nil)
				}, idem.Resumable())
				testenv.Must(t, err)

				if _, err := order(t.Context(), "order-1"); !errors.Is(err, errDeclined) {
					t.Errorf("got %v, want the decline", err)
				}
				fraudCheck = nil
				resumeFor(t, op, 10*time.Minute)
				log.want(t, "create")
			})
		})
	}
}
