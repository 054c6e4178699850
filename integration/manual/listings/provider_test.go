package listings_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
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

// cardProvider gives a provider the signature that call-a-provider.md uses.
type cardProvider struct{ *forgetful.Provider }

type Receipt struct{ ID string }

func (p cardProvider) Charge(_ context.Context, key string, _ int) (Receipt, error) {
	id, err := p.Provider.Charge(key)
	return Receipt{ID: id}, err
}

func TestProviderGuidesFunctionDoesNotChargeALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "call-a-provider.md", "provider_test.go", "charge := func(ctx")
	synctest.Test(t, func(t *testing.T) {
		ctx, store, cards := t.Context(), stores.Memory(t), cardProvider{new(forgetful.Provider)}
		provider := cards.Charge
		order := Order{Customer: "ann", ID: "order-7", Cents: 500}

		wantLateCallRefused(t, cards.Provider, func() error {
			payments, err := idem.New("payments", store, idem.AtLeastOnce,
				idem.WithRetention(30*24*time.Hour), // longer than anyone retries
				idem.WithRerunWindow(23*time.Hour),  // an hour less than the provider remembers a key
				idem.Replayable[*CardDeclined]("card_declined"))
			testenv.Must(t, err)

			const timeout = 20 * time.Second
			charge := func(ctx context.Context) (Receipt, error) {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()

				attempt, _ := idem.FromContext(ctx)
				return provider(ctx, attempt.StepKey("charge"), order.Cents)
			}
			receipt, err := idem.Execute(ctx, "charge-"+order.ID, charge, idem.On(payments),
				idem.WithScope(order.Customer), idem.WithFingerprint(order, "Customer", "Cents"))
			return testenv.ErrorOf(receipt, err)
		})
	})
}

func TestProviderGuidesHandlerDoesNotChargeALateRetry(t *testing.T) {
	t.Parallel()
	wantListings(t, "call-a-provider.md", "provider_test.go", "func charge(")
	synctest.Test(t, func(t *testing.T) {
		store, mux, cards := stores.Memory(t), http.NewServeMux(), cardProvider{new(forgetful.Provider)}
		provider := cards.Charge
		charge := func(w http.ResponseWriter, r *http.Request) {
			var order Order
			if err := json.NewDecoder(r.Body).Decode(&order); err != nil { //nolint:musttag // the guide doesn't show the type
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			// This context isn't canceled when the client disconnects.
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
			defer cancel()

			attempt, _ := idem.FromContext(ctx) // the middleware ran, and the request has a key
			receipt, err := provider(ctx, attempt.StepKey("charge"), order.Cents)
			switch {
			case errors.Is(err, ErrDeclined): // stored: a retry receives this response
				http.Error(w, "the card was declined", http.StatusPaymentRequired)
			case err != nil: // not stored: a retry runs charge again
				http.Error(w, "pending: retry with the same key", http.StatusBadGateway)
			default: // stored
				fmt.Fprintln(w, receipt)
			}
		}

		charges, err := idem.New("charges", store, idem.AtLeastOnce,
			idem.WithRetention(30*24*time.Hour), // longer than anyone retries
			idem.WithRerunWindow(23*time.Hour))  // an hour less than the provider remembers a key
		testenv.Must(t, err)
		protect, err := idemhttp.New(charges, idemhttp.WithPrincipal(customerOf))
		testenv.Must(t, err)
		mux.Handle("POST /charges", authenticate(protect(http.HandlerFunc(charge))))

		wantLateRequestRefused(t, cards.Provider, mux, "/charges", http.StatusBadGateway)
	})
}
