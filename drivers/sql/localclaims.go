package idemsql

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/traits"
)

// runs contains the ExactlyOnce calls of this process that are running, by their keys. A duplicate gets its answer
// from here, so it needs no connection. That is only right while a key names one record; see [traits.Place].
type runs struct {
	mu    sync.Mutex
	byKey map[driver.Key]*run
}

type run struct {
	granted chan struct{} // closed when the claim is granted
	ended   chan struct{} // closed when the transaction has ended

	// These are set before granted is closed.
	claim driver.ClaimResult
	owner string
	until time.Time
}

// add returns a new run if no other transaction of this process has claimed the key.
// Otherwise it returns the run of that transaction. While another call is claiming the key, add waits for the result.
func (rs *runs) add(ctx context.Context, k driver.Key, place *traits.Place) (own, other *run, err error) {
	for !place.Varies() {
		rs.mu.Lock()
		r := rs.byKey[k]
		if r == nil {
			r = newRun()
			if rs.byKey == nil {
				rs.byKey = map[driver.Key]*run{}
			}
			rs.byKey[k] = r
			rs.mu.Unlock()
			return r, nil, nil
		}
		rs.mu.Unlock()
		select {
		case <-r.granted:
			if !place.Varies() {
				return nil, r, nil
			}
		case <-r.ended:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
	return newRun(), nil, nil
}

func newRun() *run { return &run{granted: make(chan struct{}), ended: make(chan struct{})} }

// remove ends a run.
func (rs *runs) remove(k driver.Key, r *run) {
	rs.mu.Lock()
	if rs.byKey[k] == r {
		delete(rs.byKey, k)
	}
	rs.mu.Unlock()
	close(r.ended)
}

// inFlight returns the result for a duplicate while a transaction of this store is running the key. ok is false if
// there is no such transaction.
func (rs *runs) inFlight(k driver.Key, unit time.Duration) (res driver.ClaimResult, ok bool) {
	rs.mu.Lock()
	r := rs.byKey[k]
	rs.mu.Unlock()
	if r == nil {
		return res, false
	}
	select {
	case <-r.granted:
		return r.answer(unit), true
	default:
		return res, false
	}
}

// grant makes the granted claim visible to other calls of the key.
func (r *run) grant(c driver.ClaimResult, p *driver.ClaimParams) {
	r.claim, r.owner, r.until = c, p.Owner, time.Now().Add(p.Lease)
	close(r.granted)
}

// answer returns the answer to other claims of the key. A transaction has no lease, so LeaseLeft is an estimate: the
// time that would remain if the requested lease had been granted.
func (r *run) answer(unit time.Duration) driver.ClaimResult {
	return driver.ClaimResult{
		Decision:  driver.DecisionInFlight,
		Owner:     r.owner,
		LeaseLeft: max(driver.RoundUp(time.Until(r.until), unit), unit),
		OnLapse:   r.claim.OnLapse,
		Format:    r.claim.Format,
		ClaimedAt: r.claim.ClaimedAt,
	}
}
