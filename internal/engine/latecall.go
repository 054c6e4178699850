package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/owner"
)

// An UntilDone call that reached a step with a lookup keeps running after its rerun window. To the engine,
// that's a call with a reconciler that always finds "not run," so its outcome stays unknown between runs,
// and even if a run crashes. Each of its steps decides whether it may act.

// LateOrigin is the [Origin] of an UntilDone call.
type LateOrigin interface {
	// PrepareLateCall gives c a reconciler, by replacing its Settings, if the call may run although its
	// rerun window has ended or its outcome is unknown.
	PrepareLateCall(ctx context.Context, c *Call, late LateCall) error
}

// LateCall describes a call to [LateOrigin.PrepareLateCall].
type LateCall struct {
	Generation     int64
	Age            time.Duration
	Note           owner.Note // of the earlier runs
	ReconcileAfter time.Duration
}

func prepareLateCall(ctx context.Context, c *Call, generation int64, reconcileAfter time.Duration) error {
	origin, ok := c.Origin.(LateOrigin)
	if !ok || c.Notes == nil || c.Settings.Reconcile {
		return nil
	}
	age := time.Since(time.UnixMicro(generation))
	if simulation, ok := SimulationOf(ctx).(LookupSimulation); ok {
		age += simulation.TimeSkipped(c.Key, generation)
	}
	if err := origin.PrepareLateCall(ctx, c, LateCall{generation, age, c.Notes.read, reconcileAfter}); err != nil {
		return StoreProblem(ctx, err)
	}
	return nil
}

// isUnknownOrHeld includes a hold that's still being placed, whose outcome may be unknown by the time
// that the next claim arrives.
func isUnknownOrHeld(record *driver.Record) bool {
	return record.State == driver.StateUncertain || record.State == driver.StateClaimed && record.Guarantee == driver.AtMostOnce
}

func (c *Call) holdOwner(generation int64) string {
	if c.Notes == nil {
		return owner.WindowHold(generation, c.Owner)
	}
	call := owner.WithNote(c.Owner, noteForClaim(c.Notes.latest))
	if c.Settings.Reconcile && len(c.Input) > 0 && !c.lostItsInput {
		return owner.LookupHold(generation, call)
	}
	return owner.WindowHold(generation, call)
}

// AwaitsLateRun reports whether Resume will look at an UntilDone call again although its outcome is
// unknown. Otherwise, only an operator or a client's retry continues it.
func AwaitsLateRun(call *driver.Record) bool {
	return call.State == driver.StateUncertain && isMarkedForLateRun(call)
}

func isMarkedForLateRun(call *driver.Record) bool {
	isLateRun := call.OnLapse == driver.Uncertain && owner.HasWindow(call.Owner) // it crashed, or placed no hold
	return isLateRun || owner.IsLookupHold(call.Owner)
}
