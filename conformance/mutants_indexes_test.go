package conformance

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// indexFaults are mistakes in the structures with which a driver finds its records. See
// [misreadingCalls] for more of them.
var indexFaults = []fault{
	{name: "drops the index entry of a renewed call", claim: indexByFirstLease, unfinished: dropRenewedCalls},
	{
		name: "treats a page's From as exclusive",
		searches: func(p *driver.UnfinishedParams) {
			if !p.From.IsZero() {
				p.From = p.From.Add(time.Nanosecond)
			}
		},
	},
	{
		name: "loses unfinished keys that contain a colon",
		unfinished: func(_ *mutant, p driver.UnfinishedParams, next unfinishedNext) (driver.UnfinishedResult, error) {
			res, err := next(p)
			res.Keys = slices.DeleteFunc(res.Keys, func(k driver.UnfinishedKey) bool { return strings.Contains(k.Key.ID, ":") })
			return res, err
		},
	},
	{
		name: "treats brackets in a scope as a pattern",
		list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
			p.Scope = withoutBrackets(p.Scope)
			return next(p)
		},
	},
	{
		name: "treats brackets in a key space as a pattern",
		list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
			if strings.Contains(p.KeySpace, "[") {
				return driver.ListResult{}, nil
			}
			return next(p)
		},
	},
	{
		name: "replaces invalid UTF-8 in a cursor",
		list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
			p.After = strings.ToValidUTF8(p.After, "\ufffd")
			return next(p)
		},
	},
	{
		name: "doesn't erase outcomes whose keys contain a colon",
		purge: func(m *mutant, p driver.PurgeParams, next purgeNext) (driver.PurgeResult, error) {
			restore := m.hideRecords(func(k driver.Key, r tiny.Record) bool {
				return r.State == driver.StateCompleted && strings.Contains(k.ID, ":")
			})
			defer restore()
			return next(p)
		},
	},
	{
		name: "doesn't forget steps whose keys contain a colon",
		resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
			restore := m.hideRecords(func(_ driver.Key, r tiny.Record) bool { return r.Step != nil && strings.Contains(r.Step.Key.ID, ":") })
			defer restore()
			return next(p)
		},
	},
	{
		name: "loses the keys that a nested call scheduled",
		schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
			if joined, _ := ctx.Value(joinedKey{}).(bool); joined {
				return driver.ClaimResult{Decision: driver.DecisionClaimed}, nil
			}
			return m.Store.Schedule(ctx, p)
		},
		transact: func(_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
			return next(ctx, p, func(ctx context.Context, c driver.ClaimResult) (driver.CompleteParams, error) {
				return fn(context.WithValue(ctx, joinedKey{}, c.Joined), c)
			})
		},
	},
}

// joinedKey is the context key for whether the innermost call of Transact joined a transaction.
type joinedKey struct{}

func withoutBrackets(s string) string { return strings.NewReplacer("[", "", "]", "").Replace(s) }

// indexEntry is written by a claim, and is due when the claim's first lease ends. Renewals don't
// move it.
type indexEntry struct {
	key   driver.Key
	fence int64
	dueAt time.Time
}

// droppedClaim marks a claim whose index entry is gone.
type droppedClaim struct {
	key   driver.Key
	fence int64
}

func indexByFirstLease(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
	res, err := next(p)
	if res.Decision == driver.DecisionClaimed && !res.Own {
		m.seen[indexEntry{p.Key, res.Fence, m.stored(p.Key).LeaseEnd}]++
	}
	return res, err
}

// dropRenewedCalls is an Unfinished that drops a due entry if its call is still running.
func dropRenewedCalls(m *mutant, p driver.UnfinishedParams, next unfinishedNext) (driver.UnfinishedResult, error) {
	for seen := range m.seen {
		entry, ok := seen.(indexEntry)
		if r := m.stored(entry.key); ok && m.Now().After(entry.dueAt) && r.State == driver.StateClaimed && !m.leaseExpired(r) {
			m.seen[droppedClaim{entry.key, entry.fence}]++
		}
	}

	res, err := next(p)
	res.Keys = slices.DeleteFunc(res.Keys, func(k driver.UnfinishedKey) bool { return k.Lapsed && m.seen[droppedClaim{k.Key, k.Fence}] > 0 })
	return res, err
}

// hideRecords removes the matching records until restore is called.
func (m *mutant) hideRecords(matches func(driver.Key, tiny.Record) bool) (restore func()) {
	hidden := map[driver.Key]tiny.Record{}
	for k, r := range m.snapshot() {
		if matches(k, r) {
			hidden[k] = r
			m.remove(k)
		}
	}
	return func() {
		m.Mu.Lock()
		defer m.Mu.Unlock()
		maps.Copy(m.Records, hidden)
	}
}
