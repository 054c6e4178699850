package benchmarks_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

const (
	orderRequest  = `{"amount":500,"currency":"EUR","card":"tok_visa_1","order":"order-1234"}`
	orderResponse = `{"id":"ch_1","amount":500,"currency":"EUR"}`
)

// BenchmarkHTTPReplay compares a replay of the HTTP middleware on the memory store with a handler
// that only writes the same response. Both sides include making the request and recording the
// response, but no network. See compareTurns for the metrics.
func BenchmarkHTTPReplay(b *testing.B) {
	bare := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, orderResponse)
	})
	protect, err := idemhttp.New(stores.Operation(b, "payments", stores.Memory(b), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
	testenv.Must(b, err)
	protected := protect(bare)

	done := make([]string, replayed)
	for i := range done {
		done[i] = fmt.Sprintf("%036d", i) // as long as a UUID
		testenv.Must(b, order(b.Context(), protected, done[i]))
	}

	for _, callers := range []int{1, 64} {
		b.Run(strconv.Itoa(callers), func(b *testing.B) {
			var sent atomic.Int64
			compareTurns(b, callers,
				func(ctx context.Context) error { return order(ctx, protected, done[sent.Add(1)%replayed]) },
				func(ctx context.Context) error { return order(ctx, bare, done[sent.Add(1)%replayed]) })
		})
	}
}

// order passes a request to the handler, and checks its response.
func order(ctx context.Context, h http.Handler, key string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/orders", strings.NewReader(orderRequest))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Idempotency-Key", key)

	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code != http.StatusCreated || w.Body.String() != orderResponse {
		return fmt.Errorf("got the status %d with %q, want 201 with %q", w.Code, w.Body, orderResponse)
	}
	return nil
}

// BenchmarkHandler calls the middleware without a network connection. To get the cost of the
// middleware alone, subtract the results of the "bare" case.
func BenchmarkHandler(b *testing.B) {
	const request = `{"amount":500,"currency":"EUR","card":"tok_1"}`
	for _, kind := range []string{"bare", "first", "replay"} {
		b.Run(kind, func(b *testing.B) {
			h := chargeHandler(b, kind != "bare")
			all := make([]string, b.N)
			for i := range all {
				all[i] = fmt.Sprintf("%036d", i) // as long as a UUID
				if kind != "first" {
					all[i] = all[0]
				}
			}
			b.ReportAllocs()
			b.ResetTimer()
			for _, key := range all {
				r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/", strings.NewReader(request))
				r.Header.Set("Idempotency-Key", key)
				r.Header.Set("Content-Type", "application/json")
				w := httptest.NewRecorder()
				h.ServeHTTP(w, r)
				if w.Code != http.StatusCreated {
					b.Fatalf("got %v, %v, want the status Created", w.Code, w.Body)
				}
			}
		})
	}
}

func chargeHandler(b *testing.B, protect bool) http.Handler {
	b.Helper()
	var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, orderResponse)
	})
	if protect {
		store, err := idemmemory.New(idemmemory.WithMaxRecords(1 << 20))
		testenv.Must(b, err)
		op, err := idem.New("payments", store, idem.AtLeastOnce)
		testenv.Must(b, err)
		middleware, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(slog.New(slog.DiscardHandler)))
		testenv.Must(b, err)
		h = middleware(h)
	}
	return h
}
