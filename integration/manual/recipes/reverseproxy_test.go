package recipes_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestLowercaseKeyHeaderChargesOnceBehindAReverseProxy(t *testing.T) {
	t.Parallel()
	remove := func(h http.Header) {
		h.Del("Idempotency-Key")
		h.Del("X-Idempotency-Key")
	}
	lowercase := func(h http.Header) {
		h["idempotency-key"] = h.Values("Idempotency-Key")
		h["x-idempotency-key"] = h.Values("X-Idempotency-Key")
		remove(h)
	}

	for name, tc := range map[string]struct {
		guarantee    idem.Guarantee
		changeHeader func(http.Header)
		wantCharges  string
	}{
		"removed, so the upstream has no key":    {idem.AtLeastOnce, remove, "tea, jam, jam"},
		"lowercase, and the upstream ignores it": {idem.AtMostOnce, lowercase, "tea, jam"},
		"lowercase, and the upstream uses it":    {idem.AtLeastOnce, lowercase, "tea, jam"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bank := new(provider)
			upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				// AtMostOnce is for an upstream that doesn't deduplicate.
				key := r.Header.Get("Idempotency-Key")
				if key == "" || tc.guarantee == idem.AtMostOnce {
					key = testenv.UniqueName()
				}
				if _, err := bank.pay(key, r.URL.RawQuery); err != nil {
					panic(http.ErrAbortHandler)
				}
			}))
			defer upstream.Close()

			proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(upstream.URL)))
			proxy.Transport = upstream.Client().Transport
			proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
			protect := must(idemhttp.New(stores.Operation(t, "orders", stores.Memory(t), tc.guarantee), idemhttp.WithoutPrincipal()))
			front := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				tc.changeHeader(r.Header)
				proxy.ServeHTTP(w, r)
			}))

			// Go resends a request only on a connection that it used before.
			bank.next(none, lostReply)
			for _, order := range []string{"tea", "jam", "jam"} {
				r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/capture?"+order, http.NoBody)
				r.Header.Set("Idempotency-Key", order)
				r.Header.Set("X-Idempotency-Key", order)
				front.ServeHTTP(httptest.NewRecorder(), r)
			}
			expect(t, "charges", bank.charges(), tc.wantCharges)
		})
	}
}
