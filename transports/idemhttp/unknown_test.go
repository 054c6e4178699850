package idemhttp_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestListedRequestsOfTenantsWithEqualKeysAreSettledSeparately(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "api", stores.Memory(t), idem.AtMostOnce)
	protect, err := idemhttp.New(op, idemhttp.WithLogger(slog.New(slog.DiscardHandler)),
		idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return r.Header.Get("X-Tenant"), nil }))
	testenv.Must(t, err)
	sentBy := map[string]string{}
	handler := protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		run, _ := idem.FromContext(r.Context())
		sentBy[run.StepKey("payout")] = r.Header.Get("X-Tenant")
		return context.DeadlineExceeded
	}))
	payOut := func(tenant string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, "/payouts", http.NoBody)
		r.Header = http.Header{"Idempotency-Key": {"po-1"}, "X-Tenant": {tenant}}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		return w
	}
	tenants := []string{"acme", "globex"}
	for _, tenant := range tenants {
		payOut(tenant)
	}

	checked := idemhttp.KeyOptions(http.MethodPost, "/payouts", "")
	for u, err := range stores.Operation(t, "api", op.Driver(), idem.AtMostOnce).Unknown(t.Context()) {
		testenv.Must(t, err)
		tenant := sentBy[u.StepKey("payout")]
		if want := []string{"POST /payouts", tenant}; !slices.Equal(u.Scopes, want) {
			t.Errorf("got the scopes %q, want %q", u.Scopes, want)
		}
		if _, err := u.Resolve(t.Context(), idem.Succeeded("paid"), checked...); !errors.Is(err, idem.ErrConfig) {
			t.Errorf("for a result that isn't a response, got %v, want ErrConfig", err)
		}
		paid := idem.Succeeded(idemhttp.Response{Status: http.StatusCreated, Body: []byte(tenant)})
		testenv.Must(t, testenv.ErrorOf(u.Resolve(t.Context(), paid, checked...)))
	}

	for _, tenant := range tenants {
		if w := payOut(tenant); w.Code != http.StatusCreated || w.Body.String() != tenant {
			t.Errorf("%s: the retry got %d %q, want 201 and its own response", tenant, w.Code, w.Body)
		}
	}
}
