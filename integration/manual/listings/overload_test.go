package listings_test

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func limitRequests(n int, next http.Handler) http.Handler {
	slots := make(chan struct{}, n)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			next.ServeHTTP(w, r)
		default:
			w.Header().Set("Retry-After", "1")
			http.Error(w, "busy; retry with the same key", http.StatusServiceUnavailable)
		}
	})
}

// limitedRoute is a route with a single slot. A request's key decides what its handler does.
type limitedRoute struct {
	unlimited, limited http.Handler

	runs     atomic.Int64
	slowEnds chan struct{}
}

func newLimitedRoute(t *testing.T) *limitedRoute {
	t.Helper()
	route := &limitedRoute{slowEnds: make(chan struct{})}
	payments := stores.Operation(t, "payments", newAccount(t).store, idem.AtMostOnce)
	protect, err := idemhttp.New(payments, idemhttp.WithPrincipal(customerOf))
	testenv.Must(t, err)

	route.unlimited = protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route.runs.Add(1)
		switch r.Header.Get("Idempotency-Key") {
		case "slow":
			<-route.slowEnds
		case "declined":
			w.WriteHeader(http.StatusPaymentRequired)
			return
		case "crashed":
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusCreated)
	}))
	route.limited = limitRequests(1, route.unlimited)
	return route
}

// postAndCrash sends a request whose handler panics, and recovers as a server would.
func postAndCrash(t *testing.T, handler http.Handler) {
	t.Helper()
	defer func() {
		if recover() == nil {
			t.Error("the handler didn't panic")
		}
	}()
	post(t, handler, "/payments", "crashed")
}

func TestRetryThatTheLimitRefusedReceivesItsOutcomeLater(t *testing.T) {
	t.Parallel()
	wantListings(t, "../reference/store-failures.md", "overload_test.go", "func limitRequests")
	for _, firstRequests := range []string{"before the limit was added", "under the limit"} {
		t.Run(firstRequests, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				route := newLimitedRoute(t)
				first := route.limited
				if firstRequests == "before the limit was added" {
					first = route.unlimited
				}
				wantStatus(t, post(t, first, "/payments", "paid"), http.StatusCreated)
				wantStatus(t, post(t, first, "/payments", "declined"), http.StatusPaymentRequired)
				postAndCrash(t, first)

				var slow sync.WaitGroup
				slow.Go(func() { wantStatus(t, post(t, route.limited, "/payments", "slow"), http.StatusCreated) })
				synctest.Wait()
				for _, key := range []string{"paid", "declined", "crashed", "slow", "new"} {
					refusal := post(t, route.limited, "/payments", key)
					if refusal.Code != http.StatusServiceUnavailable || refusal.Header().Get("Retry-After") == "" {
						t.Errorf("%s: got %d with the headers %v, want 503 with Retry-After", key, refusal.Code, refusal.Header())
					}
				}
				close(route.slowEnds)
				slow.Wait()

				for _, delay := range []time.Duration{time.Second, 7 * 24 * time.Hour} {
					time.Sleep(delay)
					for key, status := range map[string]int{
						"paid": http.StatusCreated, "declined": http.StatusPaymentRequired, "crashed": http.StatusConflict,
						"slow": http.StatusCreated, "new": http.StatusCreated,
					} {
						wantStatus(t, post(t, route.limited, "/payments", key), status)
					}
				}
				if runs := route.runs.Load(); runs != 5 {
					t.Errorf("got %d runs, want one for each of the 5 keys", runs)
				}
			})
		})
	}
}
