package idemhttp_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// BenchmarkAddedCost measures what the middleware adds to a request, without a network connection.
// It alternates small batches of requests between a handler with the middleware and one without.
// The metrics are the difference of the median times, and the additional allocations.
func BenchmarkAddedCost(b *testing.B) {
	const requests = 50 // for each turn
	pay := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"id":"ch_1","amount":500}`)
	})
	store := stores.Memory(b, idemmemory.WithMaxRecords(1<<20))
	op := stores.Operation(b, "payments", store, idem.AtLeastOnce)
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(quiet))
	testenv.Must(b, err)
	protected, n := protect(pay), 0
	send := func(h http.Handler, key string) {
		r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/payments",
			strings.NewReader(`{"amount":500,"currency":"EUR","card":"tok_visa_1","order":"order-1234"}`))
		r.Header["Content-Type"], r.Header["Idempotency-Key"] = []string{"application/json"}, []string{key}
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != http.StatusCreated {
			b.Fatalf("got %v, %v, want the status Created", w.Code, w.Body)
		}
	}
	kinds := []struct {
		name  string
		send  func()
		times []time.Duration
	}{
		{name: "bare", send: func() { send(pay, "k") }},
		{name: "first", send: func() { n++; send(protected, fmt.Sprintf("%036d", n)) }},
		{name: "replay", send: func() { send(protected, "replay") }},
	}
	for b.Loop() {
		for i := range kinds {
			began := time.Now()
			for range requests {
				kinds[i].send()
			}
			kinds[i].times = append(kinds[i].times, time.Since(began)/requests)
		}
	}
	median := func(times []time.Duration) float64 {
		slices.Sort(times)
		return float64(times[len(times)/2].Nanoseconds()) / 1000
	}
	bare, allocs := median(kinds[0].times), testing.AllocsPerRun(1000, kinds[0].send)
	b.ReportMetric(bare, "bare-µs")
	for _, k := range kinds[1:] {
		b.ReportMetric(median(k.times)-bare, k.name+"-µs")
		b.ReportMetric(testing.AllocsPerRun(1000, k.send)-allocs, k.name+"-allocs")
	}
}

func BenchmarkLargeJSON(b *testing.B) {
	body := []byte("[")
	for i := 0; len(body) < 900_000; i++ {
		body = fmt.Appendf(body, `{"sku":"%016X","quantity":%d,"price":19.99},`, uint64(i)*0x9e3779b97f4a7c15, i)
	}
	body[len(body)-1] = ']'
	protect, err := idemhttp.New(stores.Operation(b, "orders", stores.Memory(b), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
	testenv.Must(b, err)
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) }))

	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/orders", bytes.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", strconv.Itoa(i))
		handler.ServeHTTP(httptest.NewRecorder(), r)
	}
}
