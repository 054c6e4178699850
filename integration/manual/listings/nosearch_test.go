package listings_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// bankWithoutSearch pays every request, and loses its first reply.
type bankWithoutSearch struct{ references []string }

func (b *bankWithoutSearch) Pay(_ context.Context, reference string, _ int64) (string, error) {
	b.references = append(b.references, reference)
	if len(b.references) == 1 {
		return "", forgetful.ErrTimeout
	}
	return "payment-2", nil
}

func TestPayoutWithoutASearchIsSentAgainOnlyIfAnOperatorSaysSo(t *testing.T) {
	t.Parallel()
	wantListings(t, "build-a-saga.md", "nosearch_test.go", `idem.New("transfers"`, "idem.On(transfers)")
	for name, test := range map[string]struct {
		finding      idem.Outcome
		wantErr      error
		wantRequests int
	}{
		"paid":     {idem.Succeeded("payment-1"), nil, 1},
		"declined": {idem.Failed(ErrDeclined), ErrDeclined, 1},
		"not run":  {idem.NotRun(), nil, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, store, provider := t.Context(), stores.Memory(t), new(bankWithoutSearch)
			transfers, err := idem.New("transfers", store, idem.AtMostOnce, idem.ReplayableSentinel("declined", ErrDeclined))
			testenv.Must(t, err)
			payOut := func(ctx context.Context, p Payout) (string, error) {
				payment, err := idem.Step(ctx, "pay", func(ctx context.Context) (string, error) {
					attempt, _ := idem.FromContext(ctx)
					reference := attempt.StepKey("provider")
					return idem.Execute(ctx, reference, func(ctx context.Context) (string, error) {
						return provider.Pay(ctx, reference, p.Cents)
					}, idem.On(transfers))
				})
				return payment, err
			}
			payouts := stores.Operation(t, "payouts", store, idem.AtLeastOnce,
				idem.WithRetention(idem.RetainForever), idem.ReplayableSentinel("declined", ErrDeclined))
			payOutOnce, err := idem.Wrap(payouts, "pay out", idem.KeyOf(func(p Payout) string { return p.Key }), payOut,
				idem.UntilDone(), idem.WithInputFingerprint())
			testenv.Must(t, err)

			wantError(t, testenv.ErrorOf(payOutOnce(ctx, annsPayout)), idem.ErrPending)
			resumeAfter(t, time.Minute, payouts)
			testenv.Must(t, transfers.Resolve(ctx, provider.references[0], test.finding))
			resumeAfter(t, 0, payouts)

			_, err = payouts.ResultOf[string](ctx, "pay out", annsPayout.Key)
			if !errors.Is(err, test.wantErr) || len(provider.references) != test.wantRequests {
				t.Errorf("%s: got %v after %d requests, want %v after %d", name, err, len(provider.references), test.wantErr, test.wantRequests)
			}
		})
	}
}
