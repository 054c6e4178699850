package listings_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestWebhookGuideRecordsAnEventOnceDespiteAFailureAndALateResend(t *testing.T) {
	t.Parallel()
	wantListings(t, "receive-webhooks.md", "webhook_test.go", `idem.New("deliveries"`)
	synctest.Test(t, func(t *testing.T) {
		account, mux, verifySignature := newAccount(t), http.NewServeMux(), authenticate
		store, status := account.store, http.StatusInternalServerError
		recordEvent := func(w http.ResponseWriter, r *http.Request) {
			testenv.Must(t, testenv.ErrorOf(debit(r.Context(), "ann", -900)))
			w.WriteHeader(status)
		}

		deliveries, err := idem.New("deliveries", store, idem.ExactlyOnce,
			idem.WithRetention(31*24*time.Hour),
			idem.WithWait(5*time.Second))
		testenv.Must(t, err)
		protect, err := idemhttp.New(deliveries, idemhttp.WithWebhook(idemhttp.KeyFromJSON("id")))
		testenv.Must(t, err)
		mux.Handle("POST /webhooks", verifySignature(protect(http.HandlerFunc(recordEvent))))

		for _, pause := range []time.Duration{0, time.Hour, 30 * 24 * time.Hour} {
			time.Sleep(pause)
			w := httptest.NewRecorder()
			mux.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/webhooks", strings.NewReader(`{"id":"event-1"}`)))
			wantStatus(t, w, status)
			status = http.StatusNoContent
		}
		account.wantBalance(t, 900)
	})
}
