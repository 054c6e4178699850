package listings_test

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

type CardDeclined struct{ Code string } //nolint:errname // the guide's name

func (e *CardDeclined) Error() string { return "card declined: " + e.Code }

type PaymentDeclined struct{ Code string } //nolint:errname // the guide's name

func (e *PaymentDeclined) Error() string { return "declined: " + e.Code }

const transferCents = 500

// withdraw debits the account before it checks the balance, so a decline leaves a write that has to
// be undone.
func withdraw(ctx context.Context) error {
	balance, err := debit(ctx, "ann", transferCents)
	if err == nil && balance < 0 {
		return &PaymentDeclined{Code: "insufficient_funds"}
	}
	return err
}

func TestFailureGuidesOperationDoesNotChargeALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "declare-failures.md", "failures_test.go", "ErrFrozen")
	synctest.Test(t, func(t *testing.T) {
		store, provider := stores.Memory(t), new(forgetful.Provider)
		payments, err := idem.New("payments", store, idem.AtLeastOnce,
			idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour),
			idem.ReplayableSentinel("frozen", ErrFrozen),    // a variable
			idem.Replayable[*CardDeclined]("card_declined")) // a type
		testenv.Must(t, err)

		wantLateCallRefused(t, provider, func() error {
			return testenv.ErrorOf(idem.Execute(t.Context(), "order-7", chargeWithStepKey(provider), idem.On(payments)))
		})
	})
}

func TestPolicyCacheKeepsADeclineAndATransferFinalForLateDuplicates(t *testing.T) {
	t.Parallel()
	wantListings(t, "declare-failures.md", "failures_test.go", `idem.New("transfers"`)
	synctest.Test(t, func(t *testing.T) {
		account := newAccount(t)
		store := account.store
		transfers, err := idem.New("transfers", store, idem.ExactlyOnce,
			idem.WithRetention(7*24*time.Hour), // longer than anyone retries
			idem.WithFailurePolicy(idem.PolicyCache), idem.Replayable[*PaymentDeclined]("payment_declined"))
		testenv.Must(t, err)
		wantDecline := func() {
			var declined *PaymentDeclined
			if err := idem.Do(t.Context(), "declined", withdraw, idem.On(transfers)); !errors.As(err, &declined) {
				t.Errorf("got %v, want the decline", err)
			}
		}

		wantDecline()
		account.deposit(t, 3*transferCents)
		testenv.Must(t, idem.Do(t.Context(), "paid", withdraw, idem.On(transfers)))

		time.Sleep(forgetful.LateRetry)
		wantDecline()
		testenv.Must(t, idem.Do(t.Context(), "paid", withdraw, idem.On(transfers)))
		account.wantBalance(t, 2*transferCents)
	})
}

// transferHandler keeps a decline final under ExactlyOnce. docs/how-to/declare-failures.md tells
// readers to copy it.
func transferHandler(
	transfers *idem.Operation, // ExactlyOnce
	customerOf func(*http.Request) (string, error),
	transfer func(*http.Request) error, // writes with idemsql.Tx(r.Context())
) (http.Handler, error) {
	protect, err := idemhttp.New(transfers, idemhttp.WithPrincipal(customerOf),
		idemhttp.WithRollback(func(status int) bool { return status >= 400 && status != http.StatusPaymentRequired }))
	if err != nil {
		return nil, err
	}
	return protect(idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		attempt, _ := idem.FromContext(r.Context())
		err := idem.Do(r.Context(), attempt.StepKey("transfer"), func(ctx context.Context) error {
			return transfer(r.WithContext(ctx))
		}, idem.On(transfers))

		var declined *PaymentDeclined
		switch {
		case errors.As(err, &declined): // respond here, because a returned error rolls back the 402
			http.Error(w, declined.Code, http.StatusPaymentRequired)
		case err != nil:
			return err
		default:
			w.WriteHeader(http.StatusCreated)
		}
		return nil
	})), nil
}

func TestDeclineBehindMiddlewareIsFinalForADuplicateThatFollowsADeposit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		account := newAccount(t)
		transfers := stores.Operation(t, "transfers", account.store, idem.ExactlyOnce, idem.WithRetention(7*24*time.Hour))
		handler, err := transferHandler(transfers, customerOf, func(r *http.Request) error { return withdraw(r.Context()) })
		testenv.Must(t, err)

		wantStatus(t, post(t, handler, "/transfers", "declined"), http.StatusPaymentRequired)
		account.wantBalance(t, 0)

		account.deposit(t, 3*transferCents)
		for _, delay := range []time.Duration{0, forgetful.LateRetry} {
			time.Sleep(delay)
			wantStatus(t, post(t, handler, "/transfers", "declined"), http.StatusPaymentRequired)
			wantStatus(t, post(t, handler, "/transfers", "paid"), http.StatusCreated)
			account.wantBalance(t, 2*transferCents)
		}
	})
}
