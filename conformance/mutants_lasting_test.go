package conformance

import (
	"maps"
	"math"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// These drivers respond correctly for as long as they have the record, and then purge it too early.
var lastingFaults = []fault{
	purgingIf("caps the deletion time at 2^31 ms", func(r tiny.Record, idle time.Duration) bool {
		return r.State == driver.StateCompleted && r.Step == nil && r.Retention != driver.RetainForever && idle > math.MaxInt32*time.Millisecond
	}),
	purgingIf("computes the deletion time in the wrong unit", func(r tiny.Record, idle time.Duration) bool {
		return r.State == driver.StateUncertain && r.Retention != driver.RetainForever && idle > r.Retention/1000
	}),
	purgingIf("leaves the tombstone out of the deletion time", func(r tiny.Record, idle time.Duration) bool {
		return r.Tombstone > 0 && idle > r.Retention
	}),
	purgingIf("leaves Keep out of the deletion time", func(r tiny.Record, _ time.Duration) bool {
		return r.State == driver.StateReleased && len(r.Input) == 0
	}),
	purgingIf("leaves the lease out of the deletion time", func(r tiny.Record, idle time.Duration) bool {
		sinceClaim := r.LeaseEnd.Add(idle).Sub(r.ClaimedAt)
		return r.State == driver.StateClaimed && len(r.Input) == 0 && sinceClaim > plus(r.Retention, r.Tombstone)
	}),
	purgingIf("purges a released call that is unfinished", func(r tiny.Record, idle time.Duration) bool {
		return r.State == driver.StateReleased && len(r.Input) > 0 && r.Attempt > 0 && idle > day
	}),
	purgingIf("purges a job that never ran", func(r tiny.Record, idle time.Duration) bool {
		return r.State == driver.StateReleased && len(r.Input) > 0 && r.Attempt == 0 && idle > day
	}),
	{name: "purges the steps of a released key", purge: func(m *mutant, p driver.PurgeParams, next purgeNext) (driver.PurgeResult, error) {
		m.deleteIf(func(_ driver.Key, r tiny.Record) bool {
			return r.Step != nil && m.Records[r.Step.Key].State == driver.StateReleased && m.Now().Sub(r.EndedAt) > max(r.Retention, driver.FenceMemory)
		})
		return next(p)
	}},
	{
		name: "keeps the old deletion time after a second claim", purge: purgeByStaleTimes,
		claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
			defer m.keepDeletionTime(p.Key, m.stored(p.Key))
			return next(p)
		},
	},
	{
		name: "keeps the old deletion time after a renewal", purge: purgeByStaleTimes,
		renew: func(m *mutant, p driver.RenewParams, next renewNext) (driver.RenewResult, error) {
			defer m.keepDeletionTime(p.Key, m.stored(p.Key))
			return next(p)
		},
	},
	{
		name: "keeps the old deletion time after Resolve", purge: purgeByStaleTimes,
		resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
			if p.Action != driver.ResolveGiveUp {
				defer m.keepDeletionTime(p.Key, m.stored(p.Key))
			}
			return next(p)
		},
	},
	{
		name: "keeps the old deletion time when it gives up", purge: purgeByStaleTimes,
		resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
			if p.Action == driver.ResolveGiveUp {
				defer m.keepDeletionTime(p.Key, m.stored(p.Key))
			}
			return next(p)
		},
	},
	{name: "forgets OnLapse in a late renewal", renew: func(m *mutant, p driver.RenewParams, next renewNext) (driver.RenewResult, error) {
		isLate := m.leaseExpired(m.stored(p.Key))
		res, err := next(p)
		if isLate && err == nil {
			m.tamper(p.Key, func(r *tiny.Record) { r.OnLapse = driver.TakeOver })
		}
		return res, err
	}},
	{name: "truncates inputs at 65,535 bytes", claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		p.Input = p.Input[:min(len(p.Input), math.MaxUint16)]
		return next(p)
	}},
	purgingInTwoSteps("purges records without rechecking them", func(m *mutant, r tiny.Record) bool {
		state, _ := r.At(m.Now())
		return state == 0 && r.Step == nil && m.idleTime(r) > driver.FenceMemory
	}),
	purgingInTwoSteps("purges a record after it waited for its transaction", func(_ *mutant, r tiny.Record) bool { return r.InTx }),
}

// idleTime returns the time since the record's lease expired, or since its claim ended.
func (m *mutant) idleTime(r tiny.Record) time.Duration {
	if r.State == driver.StateClaimed {
		return m.Now().Sub(r.LeaseEnd)
	}
	return m.Now().Sub(r.EndedAt)
}

// deleteIf deletes records without the driver. isDue may read m.Records.
func (m *mutant) deleteIf(isDue func(driver.Key, tiny.Record) bool) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	maps.DeleteFunc(m.Records, isDue)
}

// purgingIf returns a driver that also purges the records for which isDue is true, if they didn't
// change for FenceMemory.
func purgingIf(name string, isDue func(r tiny.Record, idle time.Duration) bool) fault {
	return fault{name: name, purge: func(m *mutant, p driver.PurgeParams, next purgeNext) (driver.PurgeResult, error) {
		res, err := next(p)
		m.deleteIf(func(_ driver.Key, r tiny.Record) bool {
			return m.Now().Sub(r.ClaimedAt) > driver.FenceMemory && m.idleTime(r).Abs() > driver.FenceMemory && isDue(r, m.idleTime(r))
		})
		return res, err
	}}
}

// recordVersion identifies a record until its next change.
type recordVersion struct {
	key       driver.Key
	state     driver.State
	fence     int64
	leaseEnd  int64
	retention time.Duration
}

func versionOf(k driver.Key, r tiny.Record) recordVersion {
	return recordVersion{key: k, state: r.State, fence: r.Fence, leaseEnd: r.LeaseEnd.UnixMicro(), retention: r.Retention}
}

// keepDeletionTime gives the current record of a key the deletion time that it had before the last
// call.
func (m *mutant) keepDeletionTime(k driver.Key, before tiny.Record) {
	current := versionOf(k, m.stored(k))
	if before.State == 0 || current == versionOf(k, before) || len(before.Input) > 0 || max(before.Retention, before.Tombstone) > year {
		return
	}
	life := max(before.Retention+before.Tombstone, driver.FenceMemory)
	m.seen[current] = int(m.Now().Add(life - m.idleTime(before)).Unix())
}

func purgeByStaleTimes(m *mutant, p driver.PurgeParams, next purgeNext) (driver.PurgeResult, error) {
	res, err := next(p)
	m.deleteIf(func(k driver.Key, r tiny.Record) bool {
		at, isStale := m.seen[versionOf(k, r)]
		return isStale && m.Now().Unix() > int64(at)
	})
	return res, err
}

// purgingInTwoSteps returns a driver whose Purge finds some keys, lets other calls run, and then
// deletes those keys.
func purgingInTwoSteps(name string, isFound func(*mutant, tiny.Record) bool) fault {
	return fault{name: name, purge: func(m *mutant, p driver.PurgeParams, next purgeNext) (driver.PurgeResult, error) {
		m.Mu.Lock()
		found := maps.Clone(m.Records)
		m.Mu.Unlock()
		maps.DeleteFunc(found, func(_ driver.Key, r tiny.Record) bool { return !isFound(m, r) })
		if len(found) == 0 {
			return next(p)
		}

		m.step.Unlock()
		time.Sleep(250 * time.Millisecond)
		m.step.Lock()
		res, err := next(p)
		m.deleteIf(func(k driver.Key, r tiny.Record) bool {
			earlier, wasFound := found[k]
			return wasFound && (earlier.InTx || r.Fence != earlier.Fence) // the purge above deleted those that didn't change
		})
		return res, err
	}}
}
