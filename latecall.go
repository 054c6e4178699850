package idem

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/protocol/steps"
)

const stillAskingText = "the function may have taken effect, and idem is still asking its provider"

// PrepareLateCall implements [engine.LateOrigin]. If the call reached a [StepWithLookup], it gets a
// reconciler that lets the function run, and leaves it to each step to decide whether it may act.
func (c *call) PrepareLateCall(ctx context.Context, engineCall *engine.Call, late engine.LateCall) error {
	// If no ordinary step was ever interrupted, a call of any age is safe, because an old lookup searches first.
	noStepToLose := late.Note.CoversAllRuns && !late.Note.HasOpenStep
	if !noStepToLose && c.op.mayHaveLostSteps(late.Age) {
		return nil
	}
	continues, err := steprecord.ReachedLookup(ctx, c.op.driver, engineCall.Key, late.Generation)
	if !continues {
		return err
	}

	s := *c.settings
	s.Reconcile, s.ReconcileAfter = true, late.ReconcileAfter
	s.asksByLookups = true
	s.reconcile = func(context.Context, string) (Outcome, error) {
		c.wrapInfo.isLate = true
		return NotRun(), nil
	}
	c.settings, engineCall.Settings = &s, &s.Settings
	return nil
}

func (c *call) isLate() bool { return c.wrapInfo != nil && c.wrapInfo.isLate }

// mayHaveLostSteps reports whether an interrupted step's record may have expired in a call of this age. That
// step would look new, and so run again.
func (op *Operation) mayHaveLostSteps(age time.Duration) bool {
	return age > steps.InterruptedRetention(&op.defaults.Settings)
}

// continuesByLookups reports whether Resume should keep running an UntilDone call that it would otherwise
// give up on. It's true if the store fails, because the call checks again, and obeys its window.
func (op *Operation) continuesByLookups(ctx context.Context, k *driver.UnfinishedKey) bool {
	if op.defaults.RerunWindow == 0 || op.mayHaveLostSteps(k.Age) {
		return false
	}
	continues, err := steprecord.ReachedLookup(ctx, op.driver, k.Key, k.Generation)
	return continues || err != nil
}

// withinOwnWindow wraps the function of an ordinary step in a late run; see [steps.Runner.CheckOwnWindow].
func withinOwnWindow[T any](r steps.Runner, name string, fn func(context.Context) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (none T, _ error) {
		if err := r.CheckOwnWindow(ctx, name); err != nil {
			return none, err
		}
		return fn(ctx)
	}
}
