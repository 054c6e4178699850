package listings_test

import (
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

func TestHandlerThatReturnsErrorsDoesNotChargeALateRetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, mux, provider := stores.Memory(t), http.NewServeMux(), new(forgetful.Provider)
		charge := func(r *http.Request) error { return testenv.ErrorOf(chargeWithStepKey(provider)(r.Context())) }

		payments, err := idem.New("payments", store, idem.AtLeastOnce,
			idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour),
			idem.ReplayableSentinel("declined", ErrDeclined))
		testenv.Must(t, err)

		render := func(w http.ResponseWriter, _ *http.Request, err error) { // only permanent failures
			if errors.Is(err, ErrDeclined) {
				http.Error(w, "the card was declined", http.StatusPaymentRequired)
				return
			}
			http.Error(w, "the payment was refused", http.StatusBadRequest)
		}
		protect, err := idemhttp.New(payments,
			idemhttp.WithPrincipal(customerOf), idemhttp.WithFailureRenderer(render))
		testenv.Must(t, err)

		pay := idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			if err := charge(r); err != nil {
				return err
			}
			w.WriteHeader(http.StatusCreated)
			return nil
		})
		mux.Handle("POST /payments", authenticate(protect(pay)))

		wantLateRequestRefused(t, provider, mux, "/payments", http.StatusInternalServerError)
	})
}
