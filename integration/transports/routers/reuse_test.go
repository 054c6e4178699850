package routers_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// Routers reuse their contexts, and Fiber also reuses the memory behind a request's strings. The
// memory store would keep such a string as it is, so a later request could overwrite a key or
// response that idem didn't copy.
func TestLaterRequestsDoNotChangeEarlierRecords(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		const orders = 20
		customer := idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return r.Header.Get("Customer"), nil })
		v := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce, Build: through(name, nil)}.Serve(t, customer)
		v.Handler = func(w http.ResponseWriter, r *http.Request) {
			order, _ := io.ReadAll(r.Body)
			w.Header().Set("Location", "/orders/"+string(order))
			_, _ = w.Write(order)
		}

		for _, replayed := range []string{"", "true"} {
			for i := range orders {
				order := strconv.Itoa(100 + i)
				a := v.Send(rules.Request{Key: "key-" + order, Body: order, Header: http.Header{"Customer": {order}}})
				if a.Body != order || a.Header.Get("Location") != "/orders/"+order || a.Header.Get("Idempotency-Replayed") != replayed {
					t.Errorf("got %+v, want order %s with Idempotency-Replayed: %q", a, order, replayed)
				}
			}
		}
		if got := v.Runs.Load(); got != orders {
			t.Errorf("got %d runs, want %d", got, orders)
		}
	})
}

// If a reused connection breaks, net/http resends a request that has an Idempotency-Key header
// without telling its caller.
func TestRequestThatTheTransportResendsIsReplayed(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		var loseResponse atomic.Bool
		build := func(protect rules.Middleware, fn http.Handler) http.Handler {
			router := through(name, nil)(protect, fn)
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if loseResponse.Swap(false) {
					router.ServeHTTP(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				}
				router.ServeHTTP(w, r)
			})
		}
		v := rules.Setup{Open: memory, Guarantee: idem.AtMostOnce, Build: build}.Serve(t)
		v.Handler = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "payment ", v.Runs.Load()) }

		// The transport occasionally discards a healthy connection, so keep paying until it reuses
		// one.
		var reused atomic.Bool
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(conn httptrace.GotConnInfo) {
			if conn.Reused && !reused.Swap(true) {
				loseResponse.Store(true)
			}
		}})
		for n := 1; !reused.Load(); n++ {
			a, err := v.Try(ctx, rules.Request{Key: fmt.Sprint("key-", n)})
			testenv.Must(t, err)
			if replayed := a.Header.Get("Idempotency-Replayed") == "true"; a.Body != fmt.Sprint("payment ", n) || replayed != reused.Load() {
				t.Fatalf("got %+v, want payment %d, replayed: %t", a, n, reused.Load())
			}
		}
	})
}
