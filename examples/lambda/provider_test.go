//go:build unix

package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

const (
	troubledAccount = "troubled"
	approvals       = "/approvals" // a request without an effect
)

// chargeFault is how the provider treats the troubled account.
type chargeFault int

const (
	works chargeFault = iota
	declines
	fails
	failsAfterCharge
	hangsAfterCharge
)

// forgetfulProvider is an in-process provider that remembers an idempotency key for 24 hours.
type forgetfulProvider struct {
	latency   time.Duration
	downUntil time.Time // before this time, it fails for all accounts

	mu       sync.Mutex
	fault    chargeFault
	firstUse map[string]time.Time // by key
	charges  map[string]int       // by account
	requests map[string]int       // by account
}

// install sends the example's provider requests to p until the test ends.
func (p *forgetfulProvider) install(t *testing.T) {
	t.Helper()
	p.firstUse, p.charges, p.requests = map[string]time.Time{}, map[string]int{}, map[string]int{}
	http.DefaultClient.Transport = p
	t.Cleanup(func() { http.DefaultClient.Transport = nil })
}

func (p *forgetfulProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return p.search(r.URL.Query().Get("key")), nil
	}
	defer r.Body.Close()
	var o order
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		return nil, err
	}
	response := &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
	if r.URL.Path == receipts {
		return response, nil
	}

	switch p.apply(r, o.Account) {
	case declines:
		if r.URL.Path == charges {
			response.StatusCode = http.StatusPaymentRequired
		}
	case fails, failsAfterCharge:
		response.StatusCode = http.StatusServiceUnavailable
	case hangsAfterCharge:
		<-r.Context().Done()
	case works:
		wait.Sleep(r.Context(), p.latency)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return response, nil
}

func (p *forgetfulProvider) search(key string) *http.Response {
	p.mu.Lock()
	defer p.mu.Unlock()
	body := `{"status": "not_found"}`
	if _, charged := p.firstUse[key]; charged {
		body = `{"status": "succeeded"}`
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}
}

func (p *forgetfulProvider) apply(r *http.Request, account string) (fault chargeFault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if account == troubledAccount {
		fault = p.fault
	}
	if time.Now().Before(p.downUntil) {
		fault = fails
	}
	p.requests[account]++

	key := r.Header.Get("Idempotency-Key")
	first, known := p.firstUse[key]
	remembered := known && time.Since(first) < 24*time.Hour
	if r.URL.Path == charges && fault != declines && fault != fails && !remembered {
		p.firstUse[key] = time.Now()
		p.charges[account]++
	}
	return fault
}

func (p *forgetfulProvider) repair() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fault = works
}

func (p *forgetfulProvider) chargesOf(account string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.charges[account]
}

func (p *forgetfulProvider) requestsOf(account string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests[account]
}
