package conformance

import (
	"maps"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

type (
	purgeFunc   = func(driver.PurgeParams) (driver.PurgeResult, error)
	resolveFunc = func(driver.ResolveParams) (driver.ResolveResult, error)
)

// eachRecord lets f change every stored record. It deletes those for which f returns false.
func (m *mutant) eachRecord(f func(r *tiny.Record) (keep bool)) {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	for k, r := range m.Records {
		if f(&r) {
			m.Records[k] = r
		} else {
			delete(m.Records, k)
		}
	}
}

// snapshot returns a copy of the stored records.
func (m *mutant) snapshot() map[driver.Key]tiny.Record {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	return maps.Clone(m.Records)
}

var erasingFaults = []fault{
	{name: "keeps the outcomes that a purge should erase", purge: func(m *mutant, p driver.PurgeParams, next purgeFunc) (driver.PurgeResult, error) {
		before := m.snapshot()
		res, err := next(p)
		for k, old := range before {
			m.tamper(k, func(r *tiny.Record) { r.Outcome = old.Outcome })
		}
		res.Erased = 0
		return res, err
	}},
	{name: "erases the fingerprint with the outcome", purge: func(m *mutant, p driver.PurgeParams, next purgeFunc) (driver.PurgeResult, error) {
		res, err := next(p)
		m.eachRecord(func(r *tiny.Record) bool {
			if r.State == driver.StateCompleted && r.Outcome == nil {
				r.Fingerprint = nil
			}
			return true
		})
		return res, err
	}},
	{name: "erases every outcome that has a tombstone", purge: func(m *mutant, p driver.PurgeParams, next purgeFunc) (driver.PurgeResult, error) {
		m.eachRecord(func(r *tiny.Record) bool {
			if r.Tombstone > 0 {
				r.Outcome = nil
			}
			return true
		})
		return next(p)
	}},
	{name: "never erases an outcome that a purge found too early", resolve: keepReminderInRetain, purge: purgeByReminders},
	{name: "erases by deleting the tombstone", resolve: func(m *mutant, p driver.ResolveParams, next resolveFunc) (driver.ResolveResult, error) {
		res, err := next(p)
		if p.Action == driver.ResolveErase && res.Applied {
			m.tamper(p.Key, func(r *tiny.Record) { r.Tombstone = 0 })
		}
		return res, err
	}},
	{name: "skips ResolveErase for a free key", resolve: func(m *mutant, p driver.ResolveParams, next resolveFunc) (driver.ResolveResult, error) {
		if state, _ := m.stored(p.Key).At(time.Now()); p.Action == driver.ResolveErase && state == 0 {
			return driver.ResolveResult{Applied: true}, nil
		}
		return next(p)
	}},
	{name: "forgets a key but keeps its steps", resolve: func(m *mutant, p driver.ResolveParams, next resolveFunc) (driver.ResolveResult, error) {
		before := m.snapshot()
		res, err := next(p)
		m.Mu.Lock()
		defer m.Mu.Unlock()
		for k, r := range before {
			if p.Action == driver.ResolveForget && r.Step != nil {
				m.Records[k] = r
			}
		}
		return res, err
	}},
	{name: "forgets the steps of older keys", resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
		res, err := next(p)
		if res.Applied && p.Action == driver.ResolveForget {
			m.deleteIf(func(_ driver.Key, r tiny.Record) bool { return r.Step != nil && r.Step.Generation <= p.Fence })
		}
		return res, err
	}},
	{name: "forgets the steps of all keys", resolve: func(m *mutant, p driver.ResolveParams, next resolveFunc) (driver.ResolveResult, error) {
		if p.Action == driver.ResolveForget {
			m.eachRecord(func(r *tiny.Record) bool { return r.Step == nil })
		}
		return next(p)
	}},
}

// purgeByReminders drops its reminder for a retained outcome when the first retention is over, and
// doesn't write a new one.
func purgeByReminders(m *mutant, p driver.PurgeParams, next purgeFunc) (driver.PurgeResult, error) {
	lost := m.snapshot()
	maps.DeleteFunc(lost, func(k driver.Key, r tiny.Record) bool { return m.seen[versionOf(k, r)] != reminderDropped })
	m.deleteIf(func(k driver.Key, _ tiny.Record) bool { return lost[k].State != 0 })
	res, err := next(p)

	m.Mu.Lock()
	defer m.Mu.Unlock()
	maps.Copy(m.Records, lost)
	for k, r := range m.Records {
		if state, _ := r.At(time.Now()); state == driver.StateCompleted && m.seen[k] != 0 && time.Now().Unix() > int64(m.seen[k]) {
			m.seen[versionOf(k, r)] = reminderDropped
		}
	}
	return res, err
}

const reminderDropped = 1

// keepReminderInRetain notes when the retention before the call ends.
func keepReminderInRetain(m *mutant, p driver.ResolveParams, next resolveFunc) (driver.ResolveResult, error) {
	if r := m.stored(p.Key); p.Action == driver.ResolveRetain {
		m.seen[p.Key] = int(r.EndedAt.Add(r.Retention).Unix())
	}
	return next(p)
}
