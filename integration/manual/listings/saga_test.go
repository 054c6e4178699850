package listings_test

import (
	"cmp"
	"context"
	"errors"
	"log"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type Payout struct {
	Customer, Key string
	Cents         int64
}

var annsPayout = Payout{Customer: "ann", Key: "p7", Cents: 500}

// payoutProvider gives a provider the method that build-a-saga.md uses.
type payoutProvider struct{ *forgetful.Provider }

func (p payoutProvider) Pay(_ context.Context, key string, _ int64) (string, error) {
	return p.Charge(key)
}

// startSaga starts a process with the guide's saga, whose Resume runs until ctx is done.
func startSaga(ctx context.Context, t *testing.T, store driver.Driver, provider payoutProvider) func(context.Context, Payout) (int64, error) {
	t.Helper()
	var (
		ledger *idem.Operation
		err    error
	)
	book := func(context.Context, Payout, string) (int64, error) { return 1, nil }
	payOut := func(ctx context.Context, p Payout) (int64, error) {
		_, err := idem.StepOn(ctx, ledger, "reserve", func(ctx context.Context) (int64, error) {
			return debit(ctx, p.Customer, p.Cents) // writes with idemsql.Tx(ctx)
		})
		if err != nil {
			return 0, err
		}

		bank := idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}
		send := func(ctx context.Context, key string) (string, error) { return provider.Pay(ctx, key, p.Cents) }
		payment, err := idem.StepWithLookup(ctx, "pay", bank, send, provider.Find)
		if errors.Is(err, ErrDeclined) {
			release := func(ctx context.Context) (int64, error) {
				return debit(ctx, p.Customer, -p.Cents)
			}
			if _, err := idem.StepOn(ctx, ledger, "release", release); err != nil {
				return 0, err // not the decline, because the saga isn't finished
			}
		}
		if err != nil {
			return 0, err
		}

		return idem.StepOn(ctx, ledger, "book", func(ctx context.Context) (int64, error) {
			return book(ctx, p, payment)
		})
	}

	ledger, err = idem.New("ledger", store, idem.ExactlyOnce)
	testenv.Must(t, err)
	payouts, err := idem.New("payouts", store, idem.AtLeastOnce,
		idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour),
		idem.ReplayableSentinel("declined", ErrDeclined), idem.ReplayableSentinel("funds", ErrFunds))
	testenv.Must(t, err)

	key := idem.KeyOf(func(p Payout) string { return idem.JoinKey(p.Customer, p.Key) })
	payOutOnce, err := idem.Wrap(payouts, "pay out", key, payOut,
		idem.UntilDone(),            // Resume finishes the call, even if its client never retries
		idem.WithInputFingerprint()) // the same key with a different amount returns ErrMismatch
	testenv.Must(t, err)
	go func() {
		if err := payouts.Resume(ctx); err != nil {
			log.Print(err)
		}
	}()
	return payOutOnce
}

// If Resume came first, it would look up the payment by itself, so this service restarts without
// it.
func TestSagaGuideDoesNotPayALateRetryThatComesBeforeResume(t *testing.T) {
	t.Parallel()
	wantListings(t, "build-a-saga.md", "saga_test.go", "func payOut(", `idem.New("payouts"`)
	synctest.Test(t, func(t *testing.T) {
		account, provider := newAccount(t), payoutProvider{new(forgetful.Provider)}
		account.deposit(t, 3*annsPayout.Cents)
		stopped, stop := context.WithCancel(t.Context())
		stop()

		for _, want := range []error{idem.ErrPending, nil} {
			payOutOnce := startSaga(stopped, t, account.store, provider)
			wantError(t, testenv.ErrorOf(payOutOnce(t.Context(), annsPayout)), want)
			time.Sleep(forgetful.LateRetry)
		}
		provider.WantCharges(t, 1)
		account.wantBalance(t, 2*annsPayout.Cents)
	})
}

// See "Sagas with a reconciler" in build-a-saga.md.
func TestResumeReconcilesAfterA21HourWindowButNotAfterA23HourOne(t *testing.T) {
	t.Parallel()
	for window, want := range map[time.Duration]bool{21 * time.Hour: true, 23 * time.Hour: false} {
		synctest.Test(t, func(t *testing.T) {
			payouts := stores.Operation(t, "payouts", stores.Memory(t), idem.AtLeastOnce, idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(window))
			timeOutAfterAStep := func(ctx context.Context, _ Payout) (string, error) {
				_, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })
				return "", cmp.Or(err, forgetful.ErrTimeout)
			}
			var reconciled atomic.Bool
			findPayment := func(context.Context, string) (idem.Outcome, error) {
				reconciled.Store(true)
				return idem.Succeeded("payment-1"), nil
			}
			payOutOnce, err := idem.Wrap(payouts, "pay out", idem.KeyOf(func(p Payout) string { return p.Key }), timeOutAfterAStep,
				idem.Resumable(), idem.WithReconcile(findPayment), idem.WithReconcileAfter(59*time.Minute), idem.WithoutFingerprint())
			testenv.Must(t, err)
			wantError(t, testenv.ErrorOf(payOutOnce(t.Context(), annsPayout)), forgetful.ErrTimeout)

			for range 30 * 60 {
				time.Sleep(time.Minute)
				testenv.Must(t, payouts.ResumeOnce(t.Context()))
			}
			if reconciled.Load() != want {
				t.Errorf("with a window of %v, Resume ran the reconciler: %t, want %t", window, reconciled.Load(), want)
			}
		})
	}
}
