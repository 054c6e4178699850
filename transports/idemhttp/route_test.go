package idemhttp_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestRoutersUnderTwoPrefixesDoNotShareKeys(t *testing.T) {
	t.Parallel()
	s := onMemory
	s.Build = func(protect rules.Middleware, fn http.Handler) http.Handler {
		mux := http.NewServeMux()
		for _, prefix := range []string{"/debit", "/credit"} {
			inner := http.NewServeMux()
			inner.Handle("POST /transfers", protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.WriteString(w, prefix)
				fn.ServeHTTP(w, r)
			})))
			mux.Handle(prefix+"/", http.StripPrefix(prefix, inner))
		}
		return mux
	}
	v := s.Serve(t)
	v.Handler = func(http.ResponseWriter, *http.Request) {}
	for _, replayed := range []string{"", "true"} {
		for _, prefix := range []string{"/debit", "/credit"} {
			a := v.Send(rules.Request{Path: prefix + "/transfers", Key: "k"})
			if a.Body != prefix || a.Header.Get("Idempotency-Replayed") != replayed {
				t.Errorf("%s: got %+v, want the response of its own handler", prefix, a)
			}
		}
	}
	if v.Runs.Load() != 2 {
		t.Errorf("got %d runs, want 2", v.Runs.Load())
	}
}

func TestRetryIsReplayedAfterARouterWasChanged(t *testing.T) {
	t.Parallel()
	store := memory(t)
	runs := 0
	pay := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { runs++; _, _ = io.WriteString(w, "paid") })
	pattern := func(pattern string) func(rules.Middleware) http.Handler {
		return func(protect rules.Middleware) http.Handler {
			mux := http.NewServeMux()
			mux.Handle(pattern, protect(pay))
			return mux
		}
	}
	for _, deploy := range []struct {
		name  string
		build func(rules.Middleware) http.Handler
	}{
		{"a wildcard", pattern("POST /shop/orders/{id}")},
		{"a renamed wildcard", pattern("POST /shop/orders/{order}")},
		{"a pattern without a method", pattern("/shop/orders/{order}")},
		{"the middleware outside of the router", func(protect rules.Middleware) http.Handler { return protect(pay) }},
		{"a stripped prefix", func(protect rules.Middleware) http.Handler {
			return http.StripPrefix("/shop", pattern("/orders/{id}")(protect))
		}},
	} {
		op := stores.Operation(t, "payments", store, idem.AtLeastOnce)
		protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		address := serve(t, deploy.build(protect))
		if a := wire(t, address, postTo("/shop/orders/7?fast=1")); a.Body != "paid" || runs != 1 {
			t.Errorf("%s: got %+v after %d runs, want a replay after one run", deploy.name, a, runs)
		}
	}
}

func TestKeyBelongsToThePathThatTheClientSent(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		first, second string
		same          bool
	}{
		{"/orders/7", "http://shop/orders/7", true}, // the absolute form of a request to a proxy
		{"/", "http://shop", true},
		{"/orders/a~b", "/orders/%61%7eb", true},
		{"/orders/a%2fb", "/orders/a%2Fb", true},
		{"/orders/a%2Fb", "/orders/a/b", false},
		{"/orders/a%252Fb", "/orders/a%2Fb", false},
		{"/orders/7", "/orders/7/", false},
		{"/orders/7", "/Orders/7", false},
		{"/orders/7", "//orders/7", false},
	} {
		address, runs := plain(t)
		first, second := wire(t, address, postTo(row.first)), wire(t, address, postTo(row.second))
		if first.Status != http.StatusOK || second.Status != http.StatusOK || (runs.Load() == 1) != row.same {
			t.Errorf("first %s, then %s: got %d runs; want the same request: %v", row.first, row.second, runs.Load(), row.same)
		}
	}
}

func TestKeyWithAnotherQueryIsRefused(t *testing.T) {
	t.Parallel()
	address, _ := plain(t)
	wire(t, address, postTo("/orders?amount=500"))
	a := wire(t, address, postTo("/orders?amount=900"))
	a.WantProblem(t, http.StatusUnprocessableEntity, "key_reused")
}

func TestEqualPathsShareKeys(t *testing.T) {
	t.Parallel()
	s := onMemory
	s.Build = func(protect rules.Middleware, fn http.Handler) http.Handler { return protect(fn) } // for all paths
	v := s.Serve(t,
		idemhttp.WithEqualPaths("/payments", "/v2/payments"),
		idemhttp.WithEqualPaths("/orders/{id}/pay", "/v2/orders/{id}/payments/", "/{id}"))
	v.Handler = func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, v.Runs.Load()) }
	for _, row := range []struct{ method, path, run string }{
		{"POST", "/payments", "1"},
		{"POST", "/v2/payments", "1"},
		{"PUT", "/v2/payments", "2"}, // another method
		{"POST", "/v2/orders/7/payments/", "3"},
		{"POST", "/orders/7/pay", "3"},
		{"POST", "/%37", "3"},
		{"POST", "/orders/8/pay", "4"}, // another order
		{"POST", "/orders/7%2F8/pay", "5"},
		{"POST", "/refunds/7/pay", "6"}, // another path
	} {
		if a := v.Send(rules.Request{Method: row.method, Path: row.path, Key: "k"}); a.Body != row.run {
			t.Errorf("%s %s: got %+v, want the response of run %s", row.method, row.path, a, row.run)
		}
	}
	for _, path := range []string{"/payments", "/orders/7/pay", "/orders/7%2F8/pay"} {
		if _, found, err := v.Op.Inspect(t.Context(), "k", idemhttp.KeyOptions(http.MethodPost, path, "")...); !found || err != nil {
			t.Errorf("Inspect does not find the record of %s: %v", path, err)
		}
	}
}

// postTo returns a raw POST request to target, with the key "k".
func postTo(target string) string {
	return strings.Replace(post("Idempotency-Key: k"), "/payments", target, 1)
}
