package call

import (
	"context"
	"fmt"

	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
)

// A backup provider may have an UntilDone function of its own, so the rule for early steps (see stepopen.go) also
// covers a nested call that's new. That call may only be a check, so it runs until it comes to a step with a lookup.
//
// Resume would then run it without its caller, and pay after all. The call's note therefore says from its first
// claim that it's held back, and a run that comes to such a step leaves the call to its caller.

// earlyCaller describes the place in a rerun from which a nested call was made too early.
type earlyCaller struct {
	runner stepRunner
	inside stepPath
	branch *branch
	open   string // the step that the rerun hasn't reached; empty if only the call around it knows
}

// findEarlyCaller notes whether the function that's making an UntilDone call may begin no new payment yet.
func (c *Call) findEarlyCaller(ctx context.Context) error {
	if !c.isUntilDone() || ctx.Value(lookupCtxKey{}) != nil { // that step passed the check itself
		return nil
	}
	outer, _ := waiterAround(ctx)
	if outer == nil || outer.Notes == nil {
		return nil
	}

	r := stepsOf(outer)
	open, err := r.openStepAhead(ctx)
	if open != "" || r.call.steps.callNote().IsHeldBack {
		c.Wrapped.heldBackBy = &earlyCaller{runner: r, inside: currentStep(ctx, outer), branch: branchOf(ctx), open: open}
	}
	return err
}

// holdBackForCaller returns the error of a step that doesn't begin because its call is held back. The step then stands
// in for the open one in each call around it, as an early step does in its own.
func (r stepRunner) holdBackForCaller(ctx context.Context, step string) error {
	because := "the function that called it had left a step open"
	for h := r.call.Wrapped.heldBackBy; h != nil; h = h.runner.call.Wrapped.heldBackBy {
		if h.open != "" {
			because = fmt.Sprintf("an earlier run of %q left step %q open, and this run has not reached it", h.runner.call.Op.WrappedName, h.open)
			break
		}
	}
	err := r.earlyError(ctx, step, because)

	r.call.steps.noteHeldBackForCaller(err)
	r.call.holdBackCallers(err, true)
	return err
}

// holdBackCallers keeps the calls around a held one from ending or beginning new work in this run, because nothing else
// is sure to continue it. isEarly means that it came to a step with a lookup.
func (c *Call) holdBackCallers(err error, isEarly bool) {
	for h := c.Wrapped.heldBackBy; h != nil; h = h.runner.call.Wrapped.heldBackBy {
		t := &h.runner.call.steps
		t.mu.Lock()
		t.notes.wasEarly = t.notes.wasEarly || isEarly
		t.notes.open = append(t.notes.open, &openStep{step: h.inside.child(heldBackCallName), branch: h.branch, err: err, heldBack: true, isEarly: true})
		t.mu.Unlock()
		if !t.callNote().IsHeldBack {
			return
		}
		t.noteHeldBackForCaller(err)
	}
}

// holdBackCallersIfUnfinished covers a call that may be held back, and failed before it came to a step with a lookup.
// Resume would stop there, so its caller has to make it again.
func (c *Call) holdBackCallersIfUnfinished(info *core.Info, failure error) {
	if c.Wrapped.heldBackBy == nil || failure == nil || info.Recorded || c.heldBackForCaller() != nil {
		return
	}
	if !c.Wrapped.Began || c.steps.callNote().IsHeldBack {
		detail := "a nested call has to finish first: " + messageOf(failure)
		c.holdBackCallers(c.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Detail: detail}), false)
	}
}

// heldBackCallName stands for a nested call among its caller's open steps. No step can have a blank name.
const heldBackCallName = " "

func (t *stepTracker) noteHeldBackForCaller(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notes.heldBackForCaller = err
}

// heldBackForCaller returns the error from [stepRunner.holdBackForCaller], or nil.
func (c *Call) heldBackForCaller() error {
	c.steps.mu.Lock()
	defer c.steps.mu.Unlock()
	if c.steps.notes == nil {
		return nil
	}
	return c.steps.notes.heldBackForCaller
}

// leaveToCallerIfHeldBack takes a call that failed in [stepRunner.holdBackForCaller] away from Resume. If it did nothing, it
// starts no rerun window either, so that its caller can still fall back to it days later.
func (r stepRunner) leaveToCallerIfHeldBack() {
	if r.call.heldBackForCaller() == nil {
		return
	}
	r.run.LeaveToCaller()
	t := &r.call.steps
	t.mu.Lock()
	didNothing := t.notes.acted == 0 && len(t.notes.keys) == 0
	t.mu.Unlock()
	if didNothing && !r.run.FollowsRun() {
		r.run.RolledBack()
		_ = r.run.NoEffect("") // cannot fail while the run lasts
	}
}
