package main

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var quiet = idem.WithLogger(slog.New(slog.DiscardHandler))

// timeOutOnce calls payOut during the outage, which then ends.
func timeOutOnce(t *testing.T, bank *provider, o outage, payOut func(context.Context, string) (string, error)) {
	t.Helper()
	bank.setOutage(o)
	if _, err := payOut(t.Context(), "po-1"); err == nil {
		t.Fatal("the payout succeeded during the outage")
	}
	bank.setOutage(noOutage)
}

func resumeFor(t *testing.T, op *idem.Operation, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Minute) {
		testenv.Must(t, op.ResumeOnce(t.Context()))
	}
	testenv.Must(t, op.Drain(t.Context()))
}

func TestResumeReconcilesAResumableFunction(t *testing.T) {
	t.Parallel()
	for _, o := range []outage{losesRequests, losesResponses} {
		synctest.Test(t, func(t *testing.T) {
			bank := new(provider)
			reconcile := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) {
				if payments := bank.export().Payments; len(payments) > 0 {
					return idem.Succeeded(payments[0].ID), nil
				}
				return idem.NotRun(), nil
			})
			payouts, err := idem.New("payouts", stores.Memory(t), idem.AtMostOnce, reconcile, idem.WithReconcileAfter(maxInFlight), quiet)
			testenv.Must(t, err)
			payOut, err := idem.Wrap(payouts, payoutFunc, idem.KeyOf(strings.Clone), func(_ context.Context, key string) (string, error) {
				payment, err := bank.pay(key, 500)
				return payment.ID, err
			}, idem.Resumable())
			testenv.Must(t, err)

			timeOutOnce(t, bank, o, payOut)
			resumeFor(t, payouts, time.Hour)
			record, _, err := payouts.Inspect(t.Context(), "po-1", idem.WithScope(payoutFunc))
			if payments := bank.export().Payments; err != nil || !record.Recorded || len(payments) != 1 {
				t.Errorf("outage %d: got %+v, %v, and the payments %v, want an outcome and one payment", o, record, err, payments)
			}
		})
	}
}

func TestResumeFinishesASagaOnceItsPaymentIsSettled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		outage       outage
		outcome      idem.Outcome
		settledAfter time.Duration
		wantRecorded bool
	}{
		"paid":           {losesResponses, idem.Succeeded("py_1"), time.Hour, true},
		"not run":        {losesRequests, idem.NotRun(), time.Hour, true},
		"after 24 hours": {losesResponses, idem.Succeeded("py_1"), 26 * time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store, bank := stores.Memory(t), new(provider)
				payments, err := idem.New("payments", store, idem.AtMostOnce, quiet)
				testenv.Must(t, err)
				sagas, err := idem.New("payouts", store, idem.AtLeastOnce, quiet)
				testenv.Must(t, err)
				var recorded bool
				payOut, err := idem.Wrap(sagas, payoutFunc, idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (string, error) {
					return runSaga(ctx, payments, bank, func() { recorded = true })
				}, idem.Resumable())
				testenv.Must(t, err)

				timeOutOnce(t, bank, c.outage, payOut)
				resumeFor(t, sagas, c.settledAfter)
				for u, err := range payments.Unknown(t.Context()) {
					testenv.Must(t, err)
					if settled, err := u.Resolve(t.Context(), c.outcome); !settled || len(u.Scopes) > 0 {
						t.Errorf("got %t, %v, and the scopes %q, want true and no scopes", settled, err, u.Scopes)
					}
				}
				resumeFor(t, sagas, 2*time.Hour)

				if received := bank.export().Payments; recorded != c.wantRecorded || len(received) != 1 {
					t.Errorf("recorded: %t, with the payments %v, want %t and one payment", recorded, received, c.wantRecorded)
				}
			})
		})
	}
}

// runSaga is a saga in which only the payment is AtMostOnce.
func runSaga(ctx context.Context, payments *idem.Operation, bank *provider, markAsPaid func()) (string, error) {
	if _, err := idem.Step(ctx, "reserve", func(context.Context) (string, error) { return "reserved", nil }); err != nil {
		return "", err
	}
	_, err := idem.Step(ctx, "pay", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		reference := attempt.StepKey("provider")
		return idem.Execute(ctx, reference, func(context.Context) (string, error) {
			payment, err := bank.pay(reference, 500)
			return payment.ID, err
		}, idem.On(payments))
	})
	if err != nil {
		return "", err
	}
	return idem.Step(ctx, "record", func(context.Context) (string, error) {
		markAsPaid()
		return "recorded", nil
	})
}
