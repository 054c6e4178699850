package idemtest

import (
	"slices"

	"github.com/idem-go/idem/driver"
)

// A function that continues with other steps after a transient failure takes a fallback path, such as a second provider. idem does
// not store that failure. So if the process dies on the fallback path, the next run takes the usual path too.

// stepOutcome records whether a process has completed or released a step.
type stepOutcome struct {
	process   int
	step      string // as returned by stepOrJobLabel
	completed bool   // false: the step's key was released
}

// recordStepOutcome appends a [stepOutcome] if key is the key of a step or a job. recorded is true for Complete and false for
// Release. err is the error of that request; if it is not nil, nothing is appended.
func (p *Process) recordStepOutcome(key driver.Key, recorded bool, err error) {
	if step := stepOrJobLabel(key); step != "" && err == nil {
		p.world.update(func() {
			p.world.stepOutcomes = append(p.world.stepOutcomes, stepOutcome{process: p.number, step: step, completed: recorded})
		})
	}
}

// fallbackPath describes the additional crash in a schedule whose first fault makes the function take a fallback path.
type fallbackPath struct {
	crashAfterStep      faultInjection // injected into the first process after it has finished a step of the fallback path
	failedStep          string         // the step whose failure led to the fallback path
	baselineEffectCount int            // how many effects the call has without faults
}

// findFallbackPath returns the fallback path that the first process has taken, or false if it has taken none.
func (w *world) findFallbackPath(baseline *world) (fallbackPath, bool) {
	var failed []string
	for _, end := range w.stepOutcomes {
		usual := slices.ContainsFunc(baseline.stepOutcomes, func(other stepOutcome) bool { return other.step == end.step })
		switch {
		case end.process != 1:
		case !end.completed:
			failed = append(failed, end.step)
		case !usual && len(failed) > 0:
			return fallbackPath{
				crashAfterStep: faultInjection{Crash, "after record" + end.step}, failedStep: failed[0], baselineEffectCount: baseline.countNonRepeatable(),
			}, true
		default:
			failed = slices.DeleteFunc(failed, func(step string) bool { return step == end.step })
		}
	}
	return fallbackPath{}, false
}

// checkFallbackPath reports a problem if the function has had the effects of both the usual path and the fallback path.
func (w *world) checkFallbackPath() {
	d := w.schedule.fallback
	returned := slices.ContainsFunc(w.stepOutcomes, func(end stepOutcome) bool { return end.process > 1 && end.step == d.failedStep && end.completed })
	if returned && w.countNonRepeatable() > d.baselineEffectCount {
		w.addProblem(problem{
			"the retry took a different path than the first run, and both paths took effect",
			"Fall back to another step only after an error that is registered with idem.Replayable or idem.ReplayableSentinel. Return all other errors.",
		})
	}
}

// countNonRepeatable returns how many effects have happened, without those that may repeat.
func (w *world) countNonRepeatable() (n int) {
	for _, e := range w.declaredEffects() {
		if !e.mayRepeat {
			n += w.countOccurrences(e.name)
		}
	}
	return n
}
