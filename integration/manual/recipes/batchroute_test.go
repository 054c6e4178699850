package recipes_test

// This file follows the advice for a batch route that serves each item as a clone of its own
// request.

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func keepBatchURI(*http.Request) {}

func setItemURI(item *http.Request) { item.RequestURI = item.URL.RequestURI() }

// batchRoute passes a clone of its request to next for each path.
func batchRoute(next http.Handler, prepare func(item *http.Request), paths ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, path := range paths {
			item := r.Clone(r.Context())
			item.URL.Path, item.Body, item.ContentLength = path, http.NoBody, 0
			prepare(item)
			next.ServeHTTP(w, item)
		}
	})
}

func TestBatchPaysEachItemOnlyIfItHasItsOwnRequestURI(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(*http.Request){"/tea": keepBatchURI, "/tea, /jam": setItemURI} {
		bank := new(provider)
		protect := must(idemhttp.New(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal()))
		pay := protect(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { must(bank.pay(stepKey(r.Context()), r.URL.Path)) }))
		for range 2 {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/batch", http.NoBody)
			r.Header.Set("Idempotency-Key", "batch-7")
			batchRoute(pay, prepare, "/tea", "/jam").ServeHTTP(httptest.NewRecorder(), r)
		}
		expect(t, "charges", bank.charges(), want)
	}
}

func servingBatches(prepare func(item *http.Request)) version {
	return func(p *process) endpoint {
		protect := must(idemhttp.New(p.ordersOp(), idemhttp.WithLogger(p.log.Logger()), asAnn))
		return postingTo("/batch", batchRoute(protect(http.HandlerFunc(p.serveOrder)), prepare, "/pay"))
	}
}

func TestGivingItemsTheirOwnRequestURIRunsEarlierBatchesAgain(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{"from the start": {servingBatches(setItemURI), servingBatches(setItemURI)}})
	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"in a running service": {servingBatches(keepBatchURI), servingBatches(setItemURI)},
	})
}
