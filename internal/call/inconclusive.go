package call

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/former"
)

// A response such as a 504 is inconclusive, because it doesn't say whether the handler took effect.
// Under AtMostOnce, its key's outcome is therefore unknown, so that operators find it. Duplicates
// still have to receive the response until someone settles the key, and an unknown record has no room
// for it, so it's kept as the input of an [engine.LastFailure], which settling or forgetting deletes.

// KeepInconclusive saves the response of the run in ctx, for duplicates to receive while the key's outcome
// is unknown. response must be a pointer. If it returns true, the run must fail, and otherwise store the
// response as usual.
func KeepInconclusive(ctx context.Context, op *core.Operation, response any) bool {
	run := engine.FromContext(ctx)
	if run == nil || op.Guarantee != driver.AtMostOnce || !run.CanLeaveUnknown() {
		return false
	}
	kept := engine.LastFailure{Fence: run.Fence, Input: callOfRun(run).coder().EncodeResultOrFailure(run.Key, response, nil, false)}
	if err := op.Engine.WriteLastFailure(ctx, run.Key, &kept, run.Settings.Retention); err != nil {
		op.LogCallWarning(ctx, "response not stored, so retries are told that the outcome is unknown", callOfRun(run).Info(), err)
	}
	return true
}

// withInconclusiveResponse returns a record as a transport's duplicate sees it. If the outcome is unknown
// and its last run left a response, that's a completed record.
func (c *Call) withInconclusiveResponse(ctx context.Context, execution *engine.Execution, record driver.ClaimResult) driver.ClaimResult {
	if record.Decision != driver.DecisionUncertain || !c.Config.ReplaysInconclusive || c.Op.Guarantee != driver.AtMostOnce || execution.Step != nil {
		return record
	}
	if former.LacksSecretOf(c.Op, record.Fingerprint, execution.Fingerprint) { // the response may be another request's
		return record
	}
	// If this read fails, the caller learns that the outcome is unknown, which is true too.
	kept, err := engine.ReadLastFailure(driver.HideTransactions(ctx), c.Op.Driver, &driver.Record{Key: execution.Key})
	if err != nil || kept.Fence != record.Fence || len(kept.Input) == 0 {
		return record
	}
	record.Decision = driver.DecisionCompleted
	record.Outcome = kept.Input
	return record
}
