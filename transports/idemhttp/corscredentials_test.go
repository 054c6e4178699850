package idemhttp_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// The header's name suggests a credential, but a browser rejects a replay that lacks it.
func TestReplayKeepsTheHandlersAllowCredentialsHeader(t *testing.T) {
	t.Parallel()
	const name = "Access-Control-Allow-Credentials"
	protect, err := idemhttp.New(inMemory(t), idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	h := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(name, "true")
		w.WriteHeader(http.StatusCreated)
	}))

	for i := range 2 {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil), httptest.NewRecorder()
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		h.ServeHTTP(w, r)
		if got := w.Header().Get(name); got != "true" {
			t.Errorf("response %d has %s: %q, want true", i+1, name, got)
		}
	}
}
