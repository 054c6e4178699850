package tests_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// providerWithoutKeys is a payment provider that acts on every request, and whose first request
// goes wrong.
type providerWithoutKeys struct {
	declines     bool
	losesRequest bool // the first request never arrives; otherwise its reply is lost
	crashes      bool // the caller's function doesn't return from the first request; otherwise it times out

	requests int
	answers  map[string]error // by reference
	moved    []string
}

func (p *providerWithoutKeys) pay(reference string) (string, error) {
	p.requests++
	switch {
	case p.requests == 1 && p.losesRequest:
	case p.declines:
		p.answers[reference] = errDeclined
	default:
		p.answers[reference] = nil
		p.moved = append(p.moved, "paid")
	}

	switch {
	case p.requests > 1:
		return "payment-1", p.answers[reference]
	case p.crashes:
		panic("crash")
	}
	return "", context.DeadlineExceeded
}

func (p *providerWithoutKeys) find(_ context.Context, reference string) (idem.Outcome, error) {
	switch err, found := p.answers[reference]; {
	case !found:
		return idem.NotRun(), nil
	case err != nil:
		return idem.Failed(err), nil
	}
	return idem.Succeeded("payment-1"), nil
}

// payOutThrough returns the saga of docs/how-to/build-a-saga.md, with the payment as a nested
// AtMostOnce call.
func payOutThrough(provider *providerWithoutKeys, payments *idem.Operation) func(context.Context, string) (int, error) {
	write := func(ctx context.Context, entry string) error {
		return sagaStep(ctx, entry, func(context.Context) error {
			provider.moved = append(provider.moved, entry)
			return nil
		})
	}

	return func(ctx context.Context, _ string) (int, error) {
		if err := write(ctx, "reserved"); err != nil {
			return 0, err
		}
		_, err := idem.Step(ctx, "pay", func(ctx context.Context) (string, error) {
			run, _ := idem.FromContext(ctx)
			reference := run.StepKey("provider")
			return idem.Execute(ctx, reference, func(context.Context) (string, error) { return provider.pay(reference) }, idem.On(payments))
		})
		if errors.Is(err, errDeclined) {
			if err := write(ctx, "released"); err != nil {
				return 0, err
			}
		}
		if err != nil {
			return 0, err
		}
		return 0, write(ctx, "recorded")
	}
}

func TestSagaFinishesAfterItsNestedPaymentIsReconciled(t *testing.T) {
	t.Parallel()
	paid, released := []string{"reserved", "paid", "recorded"}, []string{"reserved", "released"}
	for name, c := range map[string]struct {
		provider providerWithoutKeys
		want     []string
	}{
		"the reply is lost":                 {providerWithoutKeys{}, paid},
		"the request is lost":               {providerWithoutKeys{losesRequest: true}, paid},
		"a crash after the payment":         {providerWithoutKeys{crashes: true}, paid},
		"the decline is lost":               {providerWithoutKeys{declines: true}, released},
		"a crash before a declined request": {providerWithoutKeys{declines: true, losesRequest: true, crashes: true}, released},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				provider, store := &c.provider, stores.Memory(t)
				provider.answers = map[string]error{}
				payouts := stores.Operation(t, "payouts", store, idem.AtLeastOnce, namesDeclined)
				payments := stores.Operation(t, "payments", store, idem.AtMostOnce, namesDeclined,
					idem.WithReconcile(provider.find), idem.WithReconcileAfter(10*time.Minute))
				payOut, err := idem.Wrap(payouts, "pay out", idem.KeyOf(strings.Clone), payOutThrough(provider, payments), idem.Resumable())
				testenv.Must(t, err)

				func() {
					defer func() { _ = recover() }()
					_, _ = payOut(t.Context(), "k")
				}()
				for range 60 {
					time.Sleep(time.Minute)
					testenv.Must(t, payouts.ResumeOnce(t.Context()))
				}

				if !slices.Equal(provider.moved, c.want) {
					t.Errorf("the money was %q, want %q", provider.moved, c.want)
				}
			})
		})
	}
}
