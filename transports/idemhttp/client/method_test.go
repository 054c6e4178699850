package idemclient_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

func TestLowercaseMethodGetsAKey(t *testing.T) {
	t.Parallel()
	wallet := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Received-Key", r.Header.Get("Idempotency-Key"))
	}))
	defer wallet.Close()
	transport, err := idemclient.NewTransport(wallet.Client().Transport)
	testenv.Must(t, err)

	r, err := http.NewRequestWithContext(t.Context(), "patch", wallet.URL, http.NoBody) //nolint:usestdlibvars // the case is what's tested
	testenv.Must(t, err)
	res, err := transport.RoundTrip(r)
	testenv.Must(t, err)
	testenv.Must(t, res.Body.Close())
	if res.Header.Get("Received-Key") == "" {
		t.Error("the request had no key, want one")
	}
}
