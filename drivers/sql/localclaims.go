package idemsql

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// localClaims tracks the ExactlyOnce calls that this store is running, so that their duplicates can
// be turned away without using a connection. That's correct only if all calls use the same table
// (see [traits.TenantRouting]).
type localClaims struct {
	mu    sync.Mutex
	byKey map[driver.Key]*localClaim
}

// localClaim represents one transaction's claim, from just before it's sent until the transaction
// ends.
type localClaim struct {
	granted chan struct{} // closed when the claim is granted
	ended   chan struct{} // closed when the transaction ends

	// These are set before granted is closed.
	result            driver.ClaimResult
	owner             string
	estimatedLeaseEnd time.Time
}

// addOrAwaitOther registers a claim on k and returns it as own, or returns other if a local
// transaction already holds the key. If another call is still claiming the key, it waits to see
// whether that claim is granted.
func (l *localClaims) addOrAwaitOther(ctx context.Context, k driver.Key, routing *traits.TenantRouting) (own, other *localClaim, err error) {
	for !routing.Varies() {
		l.mu.Lock()
		c := l.byKey[k]
		if c == nil {
			c = newLocalClaim()
			if l.byKey == nil {
				l.byKey = map[driver.Key]*localClaim{}
			}
			l.byKey[k] = c
			l.mu.Unlock()
			return c, nil, nil
		}
		l.mu.Unlock()
		select {
		case <-c.granted:
			if !routing.Varies() {
				return nil, c, nil
			}
		case <-c.ended:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	return newLocalClaim(), nil, nil
}

func newLocalClaim() *localClaim {
	return &localClaim{granted: make(chan struct{}), ended: make(chan struct{})}
}

// remove unregisters c and wakes any calls that are waiting for its transaction to end.
func (l *localClaims) remove(k driver.Key, c *localClaim) {
	l.mu.Lock()
	if l.byKey[k] == c {
		delete(l.byKey, k)
	}
	l.mu.Unlock()
	close(c.ended)
}

// resultIfInFlight returns a duplicate's result if one of this store's transactions is running the
// key. It doesn't wait for a claim that's still undecided.
func (l *localClaims) resultIfInFlight(k driver.Key, unit time.Duration) (res driver.ClaimResult, ok bool) {
	l.mu.Lock()
	c := l.byKey[k]
	l.mu.Unlock()
	if c == nil {
		return res, false
	}
	select {
	case <-c.granted:
		return c.inFlightResult(unit), true
	default:
		return res, false
	}
}

// markGranted tells waiting duplicates that the key is in flight.
func (c *localClaim) markGranted(res driver.ClaimResult, p *driver.ClaimParams) {
	c.result = res
	c.owner = p.Owner
	c.estimatedLeaseEnd = time.Now().Add(p.Lease)
	close(c.granted)
}

// inFlightResult builds the result for a duplicate. Transactions have no lease, so LeaseLeft is
// only an estimate of what would remain of the requested one.
func (c *localClaim) inFlightResult(unit time.Duration) driver.ClaimResult {
	return driver.ClaimResult{
		Decision:  driver.DecisionInFlight,
		Owner:     c.owner,
		LeaseLeft: max(driver.RoundUp(time.Until(c.estimatedLeaseEnd), unit), unit),
		OnLapse:   c.result.OnLapse,
		Format:    c.result.Format,
		ClaimedAt: c.result.ClaimedAt,
	}
}
