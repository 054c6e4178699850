package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestUnknownOutcomeShowsTheStatusThatItsClientsReceive(t *testing.T) {
	t.Parallel()
	o := newOutage(t, "not-a-request")
	protect, err := idemhttp.New(o.op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(slog.New(slog.DiscardHandler)))
	testenv.Must(t, err)
	r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
	r.Header.Set(idemhttp.DefaultKeyHeader, "pay-1")
	protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })).ServeHTTP(httptest.NewRecorder(), r)

	for _, args := range []string{"list --status unknown", "list --json", "show pay-1", "show pay-1 --json"} {
		if got := command(t, append(strings.Fields(args), "--store", o.address)...); strings.Count(got.stdout, "HTTP 503") != 1 {
			t.Errorf("%s: got %+v, want the status once", args, got)
		}
	}
}
