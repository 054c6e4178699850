package idemsql

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/traits"
)

// localClaims contains the running ExactlyOnce calls of this process, by their keys. A duplicate gets its result from here, so it
// needs no connection. That is correct only if all calls use the same table; see [traits.TenantRouting].
type localClaims struct {
	mu    sync.Mutex
	byKey map[driver.Key]*localClaim
}

// localClaim is the claim of one transaction, from before it is sent until the transaction has ended.
type localClaim struct {
	granted chan struct{} // closed when the claim is granted
	ended   chan struct{} // closed when the transaction has ended

	// These are set before granted is closed.
	result            driver.ClaimResult
	owner             string
	estimatedLeaseEnd time.Time
}

// addOrAwaitOther returns a new entry if no other transaction of this process has claimed the key.
// Otherwise it returns the entry of that transaction. While another call is claiming the key, it waits for the result.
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

// remove deletes the claim c of the key k, and wakes the calls that wait for its transaction to end.
func (l *localClaims) remove(k driver.Key, c *localClaim) {
	l.mu.Lock()
	if l.byKey[k] == c {
		delete(l.byKey, k)
	}
	l.mu.Unlock()
	close(c.ended)
}

// resultIfInFlight returns the result for a duplicate while a transaction of this store is running the key. ok is false if
// there is no such transaction.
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

// markGranted makes the granted claim visible to other calls of the key.
func (c *localClaim) markGranted(res driver.ClaimResult, p *driver.ClaimParams) {
	c.result = res
	c.owner = p.Owner
	c.estimatedLeaseEnd = time.Now().Add(p.Lease)
	close(c.granted)
}

// inFlightResult returns the result for other claims of the key. A transaction has no lease, so LeaseLeft is an estimate: the time
// that would remain if the requested lease had been granted.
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
