package conformance

import (
	"cmp"
	"context"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

var schedulingFaults = []fault{
	{name: "schedules outside the transaction", schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
		res, err := m.Store.Claim(ctx, p)
		if err == nil && res.Decision == driver.DecisionClaimed {
			_, err = m.Store.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true, NotBegun: true})
		}
		return res, err
	}},
	{name: "counts scheduling as an attempt", schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
		res, err := m.Store.Schedule(ctx, p)
		if res.Decision == driver.DecisionClaimed {
			m.tamper(p.Key, func(r *tiny.Record) { r.Attempt++ })
		}
		return res, err
	}},
	{name: "overwrites a stored input when it schedules", schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
		p.SameInput = false
		return m.Store.Schedule(ctx, p)
	}},
	{name: "schedules in the open savepoint", schedule: func(m *mutant, ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
		return m.Store.Schedule(tiny.Innermost(ctx), p)
	}},
	{name: "postpones an ID in all scopes", postpones: func(m *mutant, p driver.PostponeParams) bool {
		res, _ := m.Store.Postpone(context.Background(), p)
		for k := range m.snapshot() {
			if res.Postponed && k.ID == p.Key.ID {
				m.tamper(k, func(r *tiny.Record) { r.Postponed = time.Now().Add(p.For) })
			}
		}
		return res.Postponed
	}},
	{name: "begins each page with the first key", searches: func(p *driver.UnfinishedParams) { p.From = time.Time{} }},
	{name: "lists unfinished keys by their first claim", unfinishedOrder: func(a, b driver.UnfinishedKey) int {
		return cmp.Compare(a.Generation, b.Generation)
	}},
	{name: "omits the input from Inspect", inspect: func(m *mutant, p driver.InspectParams, next inspectNext) (driver.InspectResult, error) {
		p.Unfinished = false
		return next(p)
	}},
	{name: "counts only the keys that are due", counts: func(res *driver.UnfinishedResult) { res.Total = len(res.Keys) }},
	{name: "reports a due key's age as the oldest", counts: func(res *driver.UnfinishedResult) {
		for _, k := range res.Keys {
			res.Oldest = k.Age
		}
	}},
}
