package conformance

import (
	"context"
	"strings"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

var ownerFaults = []fault{
	{name: "doesn't store the owner", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		res, err := next(p)
		m.tamper(p.Key, func(r *tiny.Record) { r.Owner = "" })
		return res, err
	}},
	{name: "doesn't store a transaction's owner", transact: func(_ *mutant, ctx context.Context, p driver.TransactParams, fn driver.TransactFunc, next transactFunc) (driver.TransactResult, error) {
		p.Claim.Owner = ""
		return next(ctx, p, fn)
	}},
	{name: "keeps the old owner on takeover", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		before := m.stored(p.Key).Owner
		res, err := next(p)
		if res.TookOver {
			m.tamper(p.Key, func(r *tiny.Record) { r.Owner = before })
		}
		return res, err
	}},
	{name: "loses the owner on completion", complete: func(m *mutant, p driver.CompleteParams, next completeNext) (driver.CompleteResult, error) {
		res, err := next(p)
		m.tamper(p.Key, func(r *tiny.Record) { r.Owner = "" })
		return res, err
	}},
	{name: "keeps the owner on release", release: func(m *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		before := m.stored(p.Key).Owner
		res, err := next(p)
		m.tamper(p.Key, func(r *tiny.Record) { r.Owner = before })
		return res, err
	}},
	{name: "ignores KeepOwner", release: func(_ *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		p.KeepOwner = false
		return next(p)
	}},
	{name: "ignores KeepOwner if the function didn't begin", release: func(_ *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		p.KeepOwner = p.KeepOwner && !p.NotBegun
		return next(p)
	}},
	{name: "truncates owners at a line break", claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		p.Owner, _, _ = strings.Cut(p.Owner, "\n")
		return next(p)
	}},
}
