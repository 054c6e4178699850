package conformance

import (
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// room is the maximum number of records of the mutant that evicts.
const room = 16

var contentionFaults = []fault{
	{name: "doesn't claim atomically", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		seen := m.stored(p.Key)
		state, end := seen.At(time.Now())
		lapsed := state == driver.StateClaimed && !time.Now().Before(end)
		if (state == 0 || state == driver.StateReleased || lapsed) && seen.Token != p.Token {
			m.letIn(p.Key, seen, time.Microsecond)
		}
		return next(p)
	}},
	{name: "doesn't renew atomically", renew: func(m *mutant, p driver.RenewParams, next renewNext) (driver.RenewResult, error) {
		if seen := m.stored(p.Key); seen.Token == p.Token && m.leaseExpired(seen) {
			m.letIn(p.Key, seen, stepTime)
		}
		return next(p)
	}},
	{name: "doesn't release atomically", release: func(m *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		if seen := m.stored(p.Key); seen.Token == p.Token && m.leaseExpired(seen) {
			m.letIn(p.Key, seen, stepTime)
		}
		return next(p)
	}},
	{name: "doesn't resolve atomically", resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
		seen := m.stored(p.Key)
		if state, _ := seen.At(time.Now()); state == driver.StateUncertain {
			m.letIn(p.Key, seen, stepTime)
		}
		return next(p)
	}},
	{name: "evicts live claims", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		res, err := next(p)
		m.Mu.Lock()
		defer m.Mu.Unlock()
		if len(m.Records) > room {
			oldest := p.Key
			for k, r := range m.Records {
				if r.Fence < m.Records[oldest].Fence || r.Fence == m.Records[oldest].Fence && k.String() < oldest.String() {
					oldest = k
				}
			}
			delete(m.Records, oldest)
		}
		return res, err
	}},
}

// letIn lets other calls run between a read of the record and the write that follows it. Then it
// restores the record that was read, so that the write ignores those calls.
func (m *mutant) letIn(k driver.Key, seen tiny.Record, between time.Duration) {
	m.step.Unlock()
	time.Sleep(between)
	m.step.Lock()
	m.tamper(k, func(r *tiny.Record) { *r = seen })
}
