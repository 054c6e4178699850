package conformance

import (
	"slices"
	"time"

	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

var begunStepFaults = []fault{
	{name: "finds only finished steps", begunSteps: withoutBegunSteps(func(_ *mutant, r driver.Record) bool {
		return r.State != driver.StateCompleted
	})},
	{name: "finds no running step", begunSteps: withoutBegunSteps(func(_ *mutant, r driver.Record) bool {
		return r.State == driver.StateClaimed
	})},
	{name: "finds a begun step for only two days", begunSteps: withoutBegunSteps(func(m *mutant, r driver.Record) bool {
		return m.Now().Sub(r.ClaimedAt) > 48*time.Hour
	})},
	{name: "finds one page of begun steps", begunSteps: func(_ *mutant, p driver.BegunStepsParams, next begunStepsNext) (driver.BegunStepsResult, error) {
		res, err := next(p)
		res.Steps = res.Steps[:min(len(res.Steps), 100)]
		return res, err
	}},
	{name: "finds an earlier generation's begun steps", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		if p.Step != nil {
			p.Step = &driver.StepOf{Key: p.Step.Key, Generation: m.stored(p.Step.Key).Generation}
		}
		return next(p)
	}},
	{name: "lets a claim restore KeepBegunSteps", claim: func(m *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		m.tamper(p.Key, func(r *tiny.Record) { r.BegunKept = true })
		return next(p)
	}},
	{name: "ignores KeepBegunSteps", claim: func(_ *mutant, p driver.ClaimParams, next claimNext) (driver.ClaimResult, error) {
		p.KeepBegunSteps = false
		return next(p)
	}},
	{name: "lets a step with StepBegun expire", complete: func(_ *mutant, p driver.CompleteParams, next completeNext) (driver.CompleteResult, error) {
		if p.StepBegun {
			p.Step = nil
		}
		return next(p)
	}},
	{name: "ignores the owner of a release with an input", release: func(m *mutant, p driver.ReleaseParams, next releaseNext) (driver.ReleaseResult, error) {
		if len(m.stored(p.Key).Input) > 0 {
			p.Owner = ""
		}
		return next(p)
	}},
	{name: "shows no ClaimedAt for a released record", inspect: func(
		_ *mutant, p driver.InspectParams, next func(driver.InspectParams) (driver.InspectResult, error),
	) (driver.InspectResult, error) {
		res, err := next(p)
		if res.Record.State == driver.StateReleased {
			res.Record.ClaimedAt = time.Time{}
		}
		return res, err
	}},
}

// withoutBegunSteps returns a BegunSteps that leaves out some steps without admitting it.
func withoutBegunSteps(
	isLeftOut func(*mutant, driver.Record) bool,
) func(*mutant, driver.BegunStepsParams, begunStepsNext) (driver.BegunStepsResult, error) {
	return func(m *mutant, p driver.BegunStepsParams, next begunStepsNext) (driver.BegunStepsResult, error) {
		res, err := next(p)
		res.Steps = slices.DeleteFunc(res.Steps, func(r driver.Record) bool { return isLeftOut(m, r) })
		return res, err
	}
}
