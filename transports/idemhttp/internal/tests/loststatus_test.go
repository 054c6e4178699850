package tests_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/lostresponse"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestStatusOfALostResponseAgreesWithItsRetry(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts         []idem.OperationOption
		status, code string
	}{
		"on an ordinary route": {status: "done", code: "response_omitted"},
		"without Enlist":       {opts: []idem.OperationOption{idem.WithOwnTransaction()}, status: "unknown", code: "outcome_unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			op := stores.Operation(t, "payments", allstores.Open(t, testenv.SQLite), idem.AtLeastOnce, c.opts...)
			retry := lostresponse.Send(t, op, nil)
			handler, err := idemhttp.StatusHandler(op, "POST /payments", idemhttp.WithoutPrincipal())
			testenv.Must(t, err)

			r := httptest.NewRequest(http.MethodGet, "/payments/status", http.NoBody)
			r.Header.Set("Idempotency-Key", lostresponse.Key)
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			var got idemhttp.KeyStatus
			testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &got))

			if _, body := retry(); got.Status != c.status || !strings.Contains(body, c.code) {
				t.Errorf("got %+v, and the retry received %s; want %s and %s", got, body, c.status, c.code)
			}
		})
	}
}
