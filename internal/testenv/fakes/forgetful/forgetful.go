// Package forgetful has a payment provider that forgets idempotency keys, for testing late retries
// in a [testing/synctest] bubble.
package forgetful

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	// KeyLifetime is how long a [Provider] remembers a key.
	KeyLifetime = 24 * time.Hour

	// LateRetry is a delay after which the provider has forgotten a key, and so has an operation
	// with the default retention.
	LateRetry = 3 * 24 * time.Hour
)

// ErrTimeout is what a caller receives when the provider's reply is lost.
var ErrTimeout = errors.New("the provider did not respond")

// Provider charges once for each key that it remembers. It loses its first reply, so the first
// caller receives [ErrTimeout] although the card was charged. The zero value is ready for use, and
// it's safe for concurrent use.
type Provider struct {
	mu      sync.Mutex
	charges int
	byKey   map[string]charge
}

type charge struct {
	id   string
	time time.Time
}

// Charge returns the ID of the key's charge, which is new unless the provider remembers the key.
func (p *Provider) Charge(key string) (id string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if earlier, found := p.byKey[key]; found && time.Since(earlier.time) < KeyLifetime {
		return earlier.id, nil
	}

	if p.byKey == nil {
		p.byKey = map[string]charge{}
	}
	p.charges++
	id = "charge-" + strconv.Itoa(p.charges)
	p.byKey[key] = charge{id: id, time: time.Now()}
	if p.charges == 1 {
		return "", ErrTimeout
	}
	return id, nil
}

// Find searches for the key's latest charge, even if the provider no longer deduplicates by that key.
func (p *Provider) Find(_ context.Context, key string) (id string, found bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	latest, found := p.byKey[key]
	return latest.id, found, nil
}

// Charges returns how many charges the provider made.
func (p *Provider) Charges() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.charges
}

// WantCharges fails the test unless the provider made that many charges.
func (p *Provider) WantCharges(tb testing.TB, want int) {
	tb.Helper()
	if got := p.Charges(); got != want {
		tb.Errorf("the provider made %d charges, want %d", got, want)
	}
}
