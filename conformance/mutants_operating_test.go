package conformance

import (
	"slices"
	"strings"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

type (
	inspectNext = func(driver.InspectParams) (driver.InspectResult, error)
	listNext    = func(driver.ListParams) (driver.ListResult, error)
)

var operatingFaults = []fault{
	{name: "ignores expiration in Inspect", inspect: func(m *mutant, p driver.InspectParams, next inspectNext) (driver.InspectResult, error) {
		res, err := next(p)
		if r := m.stored(p.Key); r.State != 0 {
			res.Found, res.Record.State = true, r.State
		}
		return res, err
	}},
	{name: "modifies the record in Inspect", inspect: func(m *mutant, p driver.InspectParams, next inspectNext) (driver.InspectResult, error) {
		m.tamper(p.Key, func(r *tiny.Record) { r.Attempt++ })
		return next(p)
	}},
	{name: "returns the wrong key from Inspect", inspect: func(_ *mutant, p driver.InspectParams, next inspectNext) (driver.InspectResult, error) {
		res, err := next(p)
		res.Record.Key.ID += "?"
		return res, err
	}},
	{name: "lists only the first page", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		res.Next = ""
		return res, err
	}},
	{name: "matches scopes by prefix in List", list: func(m *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		scope := p.Scope
		p.Scope, p.Limit = "", 1000*p.Limit
		res, err := next(p)
		var some []driver.Record
		for _, r := range res.Records {
			if len(r.Key.Scope) >= len(scope) && r.Key.Scope[:len(scope)] == scope {
				some = append(some, r)
			}
		}
		res.Records = some
		return res, err
	}},
	{name: "ignores expiration in List", list: func(m *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		state := p.State
		p.State, p.Limit = 0, 1000*p.Limit
		res, err := next(p)
		var some []driver.Record
		for _, r := range res.Records {
			if r.State = m.stored(r.Key).State; state == 0 || r.State == state {
				some = append(some, r)
			}
		}
		res.Records = some
		return res, err
	}},
	{name: "lists only one scope in a key space", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		if p.KeySpace != "" {
			p.Scope = p.KeySpace
		}
		return next(p)
	}},
	{name: "skips claims as well as completed records", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		if p.SkipCompleted {
			p.State = driver.StateUncertain
		}
		return next(p)
	}},
	{name: "skips expired claims when it lists unknown outcomes", list: func(m *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		if p.SkipCompleted && p.State == driver.StateUncertain {
			res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return m.stored(r.Key).State != p.State })
		}
		return res, err
	}},
	{name: "omits running calls from the unfinished keys", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return p.Unfinished && !r.Unfinished })
		return res, err
	}},
	{name: "skips every scope that ends like a step's", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return p.SkipSteps && strings.HasSuffix(r.Key.Scope, ",0:,") })
		return res, err
	}},
	{name: "lists an ID in only one scope", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		if slices.ContainsFunc(res.Records, func(r driver.Record) bool { return r.Key.ID == p.ID }) {
			res.Next = ""
		}
		return res, err
	}},
	{name: "ends a list at a page without the ID", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		if p.ID != "" && !slices.ContainsFunc(res.Records, func(r driver.Record) bool { return r.Key.ID == p.ID }) {
			res.Next = ""
		}
		return res, err
	}},
	{name: "matches IDPart only as a prefix", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return !strings.HasPrefix(r.Key.ID, p.IDPart) })
		return res, err
	}},
	{name: "matches IDPart as a pattern", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		unescaped := strings.ReplaceAll(p.IDPart, `\`, "") // as LIKE does
		res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return !strings.Contains(r.Key.ID, unescaped) })
		return res, err
	}},
	{name: "accepts a zero limit in List", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		p.Limit = max(p.Limit, 1)
		return next(p)
	}},
	{name: "doesn't store inputs", claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		p.Input = nil
		return next(p)
	}},
	{name: "treats every released call as unfinished", release: func(_ *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		p.Unfinished = true
		return next(p)
	}},
	{name: "lets every caller resume the same key", postpones: func(*mutant, driver.PostponeParams) bool { return true }},
	{name: "never reports an overlap", overlaps: func(driver.OverlapParams) bool { return false }},
	{name: "always reports an overlap", overlaps: func(driver.OverlapParams) bool { return true }},
}
