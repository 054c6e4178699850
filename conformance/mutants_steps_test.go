package conformance

import (
	"cmp"
	"slices"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// stepsPerPage is how many steps the drivers below read with one query.
const stepsPerPage = 100

var stepFaults = []fault{
	{name: "lists one step for each name", listsSteps: func(steps []driver.Step) []driver.Step {
		slices.SortFunc(steps, func(a, b driver.Step) int { return cmp.Compare(a.Name, b.Name) })
		return slices.CompactFunc(steps, func(a, b driver.Step) bool { return a.Name == b.Name })
	}},
	{name: "lists each step under its parent's key", steps: func(_ *mutant, p driver.StepsParams, next stepsNext) (driver.StepsResult, error) {
		res, err := next(p)
		for i := range res.Steps {
			res.Steps[i].Key = p.Key
		}
		return res, err
	}},
	{name: "lists only the first page of steps", listsSteps: func(steps []driver.Step) []driver.Step {
		return steps[:min(len(steps), stepsPerPage)]
	}},
	{name: "forgets only the first page of steps", resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
		before := m.snapshot()
		res, err := next(p)

		m.Mu.Lock()
		defer m.Mu.Unlock()
		var found int
		for k, r := range before {
			if r.Step == nil || r.Step.Key != p.Key {
				continue
			}
			found++
			if found > stepsPerPage {
				m.Records[k] = r
			}
		}
		return res, err
	}},
	{name: "drops an uncertain key's late step", complete: func(m *mutant, p driver.CompleteParams, next completeNext) (driver.CompleteResult, error) {
		if p.Step != nil && m.stored(p.Step.Key).State == driver.StateUncertain {
			p.Step = nil
		}
		return next(p)
	}},
	{name: "clears StepsKept when it gives up", resolve: func(m *mutant, p driver.ResolveParams, next resolveNext) (driver.ResolveResult, error) {
		res, err := next(p)
		if res.Applied && p.Action == driver.ResolveGiveUp {
			m.tamper(p.Key, func(r *tiny.Record) { r.StepsKept = false })
		}
		return res, err
	}},
	{name: "lists steps from a previous generation", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		wasCompleted := m.stored(p.Key).State == driver.StateCompleted
		res, err := next(p)
		if !wasCompleted || res.Decision != driver.DecisionClaimed {
			return res, err
		}

		for k, r := range m.snapshot() {
			if r.Step != nil && r.Step.Key == p.Key && m.idleTime(r) < r.Retention {
				m.tamper(k, func(r *tiny.Record) {
					r.Step = &driver.StepOf{Key: p.Key, Generation: res.Generation, Name: r.Step.Name}
				})
			}
		}
		return res, err
	}},
	{
		name: "lets only the last claim's steps reserve a key",
		complete: func(m *mutant, p driver.CompleteParams, next completeNext) (driver.CompleteResult, error) {
			if p.Step != nil && m.stored(p.Step.Key).Generation == p.Step.Generation {
				m.seen[m.stored(p.Step.Key).Token]++
			}
			return next(p)
		},
		claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
			r := m.stored(p.Key)
			isAbandoned := r.State == driver.StateReleased || m.leaseExpired(r) && r.OnLapse == driver.TakeOver
			isOtherRequest := !driver.SameFingerprint(r.Fingerprint, p.Fingerprint)
			if isAbandoned && isOtherRequest && r.StepsKept && len(r.Input) == 0 && m.idleTime(r) > driver.FenceMemory && m.seen[r.Token] == 0 {
				m.tamper(p.Key, func(r *tiny.Record) { r.Fingerprint = nil })
			}
			return next(p)
		},
	},
	{
		name: "lets a late step reserve the next generation",
		complete: func(m *mutant, p driver.CompleteParams, next completeNext) (driver.CompleteResult, error) {
			if p.Step != nil {
				m.seen[driver.StepOf{Key: p.Step.Key, Generation: m.stored(p.Step.Key).Generation}]++
			}
			return next(p)
		},
		claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
			r := m.stored(p.Key)
			hasSteps := m.seen[driver.StepOf{Key: p.Key, Generation: r.Generation}] > 0
			if hasSteps && r.State == driver.StateReleased && !driver.SameFingerprint(r.Fingerprint, p.Fingerprint) {
				return driver.ClaimResult{Decision: driver.DecisionInFlight, Fingerprint: r.Fingerprint}, nil
			}
			return next(p)
		},
	},
}
