package idemhttp_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestEmptyResponseIsLoggedOnceUnlessTheHandlerReportsItsSuccess(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		handler http.Handler
		want    int
	}{
		"a framework keeps the error for later": {http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), 1},
		"the handler writes its status":         {http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) }), 0},
		"a HandlerFunc returns nil":             {idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return nil }), 0},
		"a HandlerFunc returns an error":        {idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return errors.ErrUnsupported }), 0},
	} {
		log := new(testenv.Log)
		op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(log.Logger()))
		testenv.Must(t, err)
		for _, key := range []string{"a", "b"} {
			r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
			r.Header.Set("Idempotency-Key", key)
			protect(c.handler).ServeHTTP(httptest.NewRecorder(), r)
		}
		if got := log.Lines("handler wrote no response"); len(got) != c.want {
			t.Errorf("%s: got the warnings %q, want %d", name, got, c.want)
		}
	}
}
