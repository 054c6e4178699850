package gateway_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
)

func TestResponseThatMayHideAPaymentLeavesItsOutcomeUnknown(t *testing.T) {
	t.Parallel()
	const reset = "upstream connect error or disconnect/reset before headers. reset reason: connection termination"
	for name, row := range map[string]struct {
		status                    int
		server, serviceTime, body string
		wantUnknown               bool
	}{
		"a balancer's 502":            {status: 502, body: "bad gateway", wantUnknown: true},
		"a balancer's 504":            {status: 504, body: "timeout", wantUnknown: true},
		"Envoy's reset":               {status: 503, server: "envoy", body: reset, wantUnknown: true},
		"a reset with its own text":   {status: 503, server: "istio-envoy", body: "sorry", wantUnknown: true},
		"a reset behind two sidecars": {status: 503, server: "envoy", serviceTime: "7", body: reset, wantUnknown: true},
		"a pending payment":           {status: 503, body: `{"status":503,"code":"pending"}`, wantUnknown: true},
		"the service's 503":           {status: 503, body: "closed for the night"},
		"its 503 through Envoy":       {status: 503, server: "envoy", serviceTime: "7", body: "closed for the night"},
		"the service's 500":           {status: 500, body: "bug"},
	} {
		for _, guarantee := range []string{"at-most-once", "at-least-once"} {
			t.Run(name+", "+guarantee, func(t *testing.T) {
				t.Parallel()
				var runs atomic.Int32
				g := before(t, "policy: {guarantee: "+guarantee+"}", func(w http.ResponseWriter, _ *http.Request) {
					runs.Add(1)
					w.Header().Set("Server", row.server)
					w.Header().Set("X-Envoy-Upstream-Service-Time", row.serviceTime)
					w.WriteHeader(row.status)
					fmt.Fprint(w, row.body)
				})
				wantBody(t, send(g, "POST /pay", "", key), row.body)

				wantRetry, wantRuns := row.body, int32(1)
				switch {
				case guarantee == "at-least-once":
					wantRuns = 2
				case row.wantUnknown:
					wantRetry = "outcome_unknown"
				}
				wantBody(t, send(g, "POST /pay", "", key), wantRetry)
				if runs.Load() != wantRuns {
					t.Errorf("got %d runs, want %d", runs.Load(), wantRuns)
				}
			})
		}
	}
}
