package gateway_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOtherSpellingOfAnAtMostOnceRouteIsNotRepeatedAfterACrash(t *testing.T) {
	t.Parallel()
	const payments = "{match: POST /payments, guarantee: at-most-once}, {match: 'POST /orders/{ID}/Pay', guarantee: at-most-once}"
	for _, otherRoutes := range []string{"", ", {match: POST /, key: optional}", ", {match: /, key: ignored}", ", {match: 'POST /{rest...}'}"} {
		for path, wantRuns := range map[string]int32{
			"/payments": 1, "/payments/": 1, "/Payments": 1, "//PAYMENTS/": 1, "/orders/a%2Fb/pay/": 1, "/payments/7": 2, "/refunds": 2,
		} {
			var runs atomic.Int32
			g := before(t, "routes: ["+payments+otherRoutes+"]", func(http.ResponseWriter, *http.Request) {
				runs.Add(1)
				panic(http.ErrAbortHandler)
			})
			send(g, "POST "+path, "", key)
			send(g, "POST "+path, "", key)
			if runs.Load() != wantRuns {
				t.Errorf("%s with the routes %q: got %d runs, want %d", path, otherRoutes, runs.Load(), wantRuns)
			}
		}
	}
}

func TestOtherSpellingKeepsTheKeysOfTheRouteThatItMatches(t *testing.T) {
	t.Parallel()
	const catchAll = "{match: POST /, scope: rest, keyHost: site, principal: X-User}"
	store, service := stores.Memory(t), listen(t, numbering())
	for _, routes := range []string{catchAll, catchAll + ", {match: POST /payments, guarantee: at-most-once, scope: pay, principal: X-Tenant}"} {
		g, err := configured("routes: ["+routes+"]", service, store, io.Discard)
		testenv.Must(t, err)
		wantBody(t, send(g, "POST /payments/", "", key, "X-User: ann"), "run 1")
	}
}

func TestRouteForTheSpellingThatWasSentWins(t *testing.T) {
	t.Parallel()
	g := before(t, `routes: [{match: POST /pay, guarantee: at-most-once}, {match: POST /Pay, key: ignored}, {match: "POST /pay/{$}", key: ignored},
  {match: "POST /orders/{id}"}, {match: POST /orders/search, key: ignored}]`, numbering())
	for _, path := range []string{"/Pay", "/pay/", "/orders/search/"} {
		first, second := send(g, "POST "+path, "", key), send(g, "POST "+path, "", key)
		if first.Code != http.StatusOK || first.Body.String() == second.Body.String() {
			t.Errorf("%s: got %d %q and %q, want two runs", path, first.Code, first.Body, second.Body)
		}
	}
}

func TestOtherSpellingNeedsNoKey(t *testing.T) {
	t.Parallel()
	g := before(t, "routes: [{match: POST /payments, guarantee: at-most-once}]", numbering())
	wantBody(t, send(g, "POST /Payments", ""), "run 1")
	wantBody(t, send(g, "POST /payments", ""), "key_missing")
}

func TestOtherSpellingBesideACatchAllFindsItsRoutesOwnKey(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"keyFrom: 'json:id', keyHeader: ignored", "webhook: 'json:id'"} {
		for _, otherRoutes := range []string{"", ", {match: POST /, key: optional}"} {
			g := before(t, "routes: [{match: POST /payments, guarantee: at-most-once, "+source+"}"+otherRoutes+"]", numbering())
			for range 2 {
				if w := send(g, "POST /payments/", `{"id":"7"}`, "Content-Type: application/json"); w.Body.String() != "run 1" {
					t.Errorf("%s%s: got %q, want the first run's response", source, otherRoutes, w.Body)
				}
			}
		}
	}
}

// stallingStore can't store outcomes until isHealthy is set.
type stallingStore struct {
	driver.Driver

	isHealthy atomic.Bool
}

func (s *stallingStore) Unwrap() driver.Driver { return s.Driver }

func (s *stallingStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if !s.isHealthy.Load() {
		return driver.CompleteResult{}, errors.New("connection refused")
	}
	return s.Driver.Complete(ctx, p)
}

func TestShutdownReportsTheUnstoredOutcomeOfEverySpelling(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/payments", "/Payments/"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			store := &stallingStore{Driver: stores.Memory(t)}
			defer store.isHealthy.Store(true)
			s := serve(t, "drain: 100ms\nroutes: [{match: POST /payments, guarantee: at-most-once, lease: 1s}]", store, numbering())

			request := "POST " + path + " HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\n" + key + "\r\n\r\n"
			if _, _, body := finalResponse(t, begin(t, s.url, request)); body != "run 1" {
				t.Fatalf("got %q, want the service's response", body)
			}
			if s.stop() == nil {
				t.Error("the gateway stopped without an error, although an outcome wasn't stored")
			}
		})
	}
}
