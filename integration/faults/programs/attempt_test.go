package programs

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem"
)

// The actions that use the Attempt. Functions, steps and reconcilers have them.
const (
	noEffect    verb = "declare that there was no effect, if that is true, and time out"
	doNotRecord verb = "do not record"
	retain      verb = "retain"
	identify    verb = "ask for the keys of the run"
)

var attemptVerbs = []verb{noEffect, doNotRecord, retain, identify}

// use calls the methods of the Attempt in ctx that belong to the verb. None of them ends the
// function.
func (w *world) use(ctx context.Context, v verb, s subject) {
	run, _ := idem.FromContext(ctx)
	switch v { //nolint:exhaustive // the other actions do not use the Attempt
	case noEffect:
		_ = run.NoEffect() // ExactlyOnce refuses it
	case doNotRecord:
		_ = run.DoNotRecord()
	case retain:
		_ = run.Retain(time.Hour)
	case identify:
		if (run.Fence() == 0) != (run.Number() == 0) {
			w.broke(fmt.Sprintf("a run of %v has the fence %d and the number %d", s, run.Fence(), run.Number()))
		}
		if !w.settings[s.operation].has(moves) { // there, the keys depend on which version came first
			w.identified(s, fmt.Sprint(run.Operation(), run.Key()), run.DownstreamKey("charge"))
			w.sent(s, run.StepKey("charge", "inner"))
		}
	}
}
