package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func TestRequestCanBeRetriedIfTheCertificateOfTheServiceWasRefused(t *testing.T) {
	t.Parallel()
	service := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(service.Close)
	p := start(t, "--upstream", service.URL, "--guarantee", "at-most-once")
	for range 2 {
		if a := p.post("/pay", "k", "500"); a.status != http.StatusBadGateway || a.header.Get("Idempotency-Replayed") != "" {
			t.Errorf("got %+v, want a new response with the status 502", a)
		}
	}
}

func TestOutcomeIsNeverUnknownForDuplicatesIfTheServiceIsDown(t *testing.T) {
	t.Parallel()
	p := start(t, "--upstream", "http://"+testenv.Nobody, "--guarantee", "at-most-once", "--wait", "5m")
	var requests sync.WaitGroup
	for i := range 20 {
		requests.Go(func() {
			if a, err := p.try(t.Context(), "/pay", fmt.Sprint("key ", i%4), "500"); err != nil || a.status != http.StatusBadGateway {
				t.Errorf("got %+v, %v, want the status 502", a, err)
			}
		})
	}
	requests.Wait()
}

func TestClientThatStopsReadingDoesNotBlockItsKey(t *testing.T) {
	t.Parallel()
	var runs atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runs.Add(1)
		part := make([]byte, 1<<20)
		for range 64 { // more than the buffers of a connection hold
			_, _ = w.Write(part)
		}
	}))
	t.Cleanup(service.Close)
	p := start(t, "--upstream", service.URL, "--timeout", "5s", "--wait", "1m")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.url+"/pay", strings.NewReader("500"))
	testenv.Must(t, err)
	r.Header.Set("Idempotency-Key", "k")
	unread, err := http.DefaultClient.Do(r)
	testenv.Must(t, err)
	defer unread.Body.Close()
	if a := p.post("/pay", "k", "500"); a.header.Get("Idempotency-Replayed") != "omitted" || runs.Load() != 1 {
		t.Errorf("got the status %d after %d runs, want the stored status of the first run", a.status, runs.Load())
	}
}
