package idemtest

import (
	"slices"

	"github.com/idem-go/idem/driver"
)

// This file checks fallback paths. A function takes one when it moves on to other steps after a
// transient failure, for example by trying a second provider. idem doesn't store that failure, so
// if the process crashes on the fallback path, the next run takes the usual path as well.

// stepOutcome records that a process completed or released a step.
type stepOutcome struct {
	process   int
	step      string // as returned by stepOrJobLabel
	completed bool   // false if the step's key was released
}

// recordStepOutcome notes how a step or job ended, and ignores other keys. recorded is true after
// Complete and false after Release. If that request failed with err, nothing is noted.
func (p *Process) recordStepOutcome(key driver.Key, recorded bool, err error) {
	if step := stepOrJobLabel(key); step != "" && err == nil {
		p.world.update(func() {
			p.world.stepOutcomes = append(p.world.stepOutcomes, stepOutcome{process: p.number, step: step, completed: recorded})
		})
	}
}

// fallbackPath describes the additional crash in a schedule whose first fault makes the function
// take a fallback path.
type fallbackPath struct {
	crashAfterStep      faultInjection // hits the first process after it finishes a fallback step
	failedStep          string         // the step whose failure led to the fallback path
	baselineEffectCount int            // how many effects the call has without faults
}

// findFallbackPath reports whether the first process took a fallback path, meaning that after one
// step failed, it completed another that the baseline never ran.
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

// checkFallbackPath reports a problem if both the usual path and the fallback path took effect.
func (w *world) checkFallbackPath() {
	d := w.schedule.fallback
	returned := slices.ContainsFunc(w.stepOutcomes, func(end stepOutcome) bool { return end.process > 1 && end.step == d.failedStep && end.completed })
	if returned && w.countNonRepeatable() > d.baselineEffectCount {
		w.addProblem(problem{
			"the retry took a different path than the first run, and both paths took effect",
			"Fall back to another step only after an error that is registered with idem.Replayable or idem.ReplayableSentinel. " +
				"Return all other errors. Register only an error that proves that no run of the step took effect, or both paths can still pay.",
		})
	}
}

// countNonRepeatable returns how many effects happened, ignoring those declared with [MayRepeat].
func (w *world) countNonRepeatable() (n int) {
	for _, e := range w.declaredEffects() {
		if !e.mayRepeat {
			n += w.countOccurrences(e.name)
		}
	}
	return n
}
