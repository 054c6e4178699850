package call

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// PrepareLateCall implements [engine.LateOrigin]. If the call reached a idem.StepWithLookup, it gets a
// reconciler that lets the function run, and leaves it to each step to decide whether it may act.
func (c *Call) PrepareLateCall(ctx context.Context, engineCall *engine.Call, late engine.LateCall) error {
	// If no ordinary step was ever interrupted, a call of any age is safe, because an old lookup searches first.
	noStepToLose := late.Note.CoversAllRuns && !late.Note.HasOpenStep
	if !noStepToLose && mayHaveLostSteps(c.Op, late.Age) {
		return nil
	}
	continues, err := steprecord.ReachedLookup(ctx, c.Op.Driver, engineCall.Key, late.Generation)
	if !continues {
		return err
	}

	s := *c.Config
	s.Reconcile, s.ReconcileAfter = true, late.ReconcileAfter
	s.AsksByLookups = true
	s.Reconciler = func(context.Context, string) (core.Outcome, error) {
		c.Wrapped.isLate = true
		return core.NotRun(), nil
	}
	c.Config, engineCall.Settings = &s, &s.Settings
	return nil
}

func (c *Call) isLate() bool { return c.Wrapped != nil && c.Wrapped.isLate }

// mayHaveLostSteps reports whether an interrupted step's record may have expired in a call of this age. That
// step would look new, and so run again.
func mayHaveLostSteps(op *core.Operation, age time.Duration) bool {
	return age > interruptedStepRetention(&op.Defaults.Settings)
}

// ContinuesByLookups reports whether Resume should keep running an UntilDone call that it would otherwise
// give up on. It's true if the store fails, because the call checks again, and obeys its window.
func ContinuesByLookups(ctx context.Context, op *core.Operation, k *driver.UnfinishedKey) bool {
	if op.Defaults.RerunWindow == 0 || mayHaveLostSteps(op, k.Age) {
		return false
	}
	continues, err := steprecord.ReachedLookup(ctx, op.Driver, k.Key, k.Generation)
	return continues || err != nil
}

// withinOwnWindow wraps the function of an ordinary step in a late run; see [stepRunner.checkOwnWindow].
func withinOwnWindow[T any](r stepRunner, name string, fn func(context.Context) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (none T, _ error) {
		if err := r.checkOwnWindow(ctx, name); err != nil {
			return none, err
		}
		return fn(ctx)
	}
}
