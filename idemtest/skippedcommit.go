package idemtest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// This file finds a StepOn that one run committed and that the run which ended the call never
// reached, such as a refund after a timeout. A StepOn's writes are rarely declared as effects, so no
// count of effects shows that both paths were taken.

// committedStep is a StepOn that finished.
type committedStep struct {
	key, call driver.Key
	skipped   bool
}

// noteCompletion records a finished StepOn or, at the end of a call, which ones its run skipped.
func (p *Process) noteCompletion(params driver.CompleteParams) {
	if params.To != driver.StateCompleted {
		return
	}
	w := p.world
	w.update(func() {
		claims := p.claimsSinceGrantOf(params.Key)
		switch {
		case len(claims) == 0:
		case params.Step == nil:
			for i, s := range w.committedSteps {
				if s.call == params.Key {
					w.committedSteps[i].skipped = !slices.ContainsFunc(claims, s.isReachedBy)
				}
			}
		case callstate.ParseOwner(claims[0].Owner).Role == callstate.TxStep && !steprecord.IsListedAsFailed(params.Step.Name):
			w.committedSteps = append(w.committedSteps, committedStep{key: params.Key, call: params.Step.Key})
		}
	})
}

// claimsSinceGrantOf returns the process's last granted claim of key, and its later claims.
func (p *Process) claimsSinceGrantOf(key driver.Key) []seenClaim {
	own := slices.DeleteFunc(slices.Clone(p.world.claims), func(c seenClaim) bool { return c.process != p })
	for i, c := range slices.Backward(own) {
		if c.granted && c.Key == key {
			return own[i:]
		}
	}
	return nil
}

// isReachedBy reports whether c claims the step, or finds that a step around it already finished.
func (s committedStep) isReachedBy(c seenClaim) bool {
	isAround := c.Key.Scope == s.key.Scope && strings.HasPrefix(stepOrJobLabel(s.key), stepOrJobLabel(c.Key)+".")
	return c.Key == s.key || isAround && !c.granted
}

// checkSkippedCommits reports a skipped StepOn, but only if the call committed more of them than it
// does without faults. A loop over unpaid invoices, for example, rightly skips those that it paid.
func (w *world) checkSkippedCommits() {
	if len(w.committedSteps) <= len(w.usualCommits) {
		return
	}
	for _, s := range w.committedSteps {
		if label := stepOrJobLabel(s.key); s.skipped && !slices.Contains(w.usualCommits, label) {
			w.addProblem(problem{
				fmt.Sprintf("an earlier run committed the writes%s, but the retry took a different path and ended the call without them", label),
				"Refund or compensate only after an error that is registered with idem.Replayable or idem.ReplayableSentinel, " +
					"and proves that no run took effect. Return all other errors, so that a retry finishes the call. " +
					"Make harmless writes without StepOn.",
			})
			return
		}
	}
}

// commitLabels names the StepOn steps that finished.
func (w *world) commitLabels() (labels []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.committedSteps {
		labels = append(labels, stepOrJobLabel(s.key))
	}
	return labels
}
