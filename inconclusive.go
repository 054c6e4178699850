package idem

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// A response such as a 504 is inconclusive, because it doesn't say whether the handler took effect.
// Under AtMostOnce, its key's outcome is therefore unknown, so that operators find it. Duplicates
// still have to receive the response until someone settles the key, and an unknown record has no room
// for it, so it's kept as the input of an [engine.LastFailure], which settling or forgetting deletes.

// KeepInconclusive implements [core.Root].
func (c coreCallbacks) KeepInconclusive(ctx context.Context, response any) bool {
	run := engine.FromContext(ctx)
	if run == nil || c.op.guarantee != AtMostOnce || !run.CanLeaveUnknown() {
		return false
	}
	kept := engine.LastFailure{Fence: run.Fence, Input: callOfRun(run).coder().encodeResultOrFailure(run.Key, response, nil, false)}
	if err := c.op.engine.WriteLastFailure(ctx, run.Key, &kept, run.Settings.Retention); err != nil {
		c.op.logCallWarning(ctx, "response not stored, so retries are told that the outcome is unknown", callOfRun(run).info(), err)
	}
	return true
}

// withInconclusiveResponse returns a record as a transport's duplicate sees it. If the outcome is unknown
// and its last run left a response, that's a completed record.
func (c *call) withInconclusiveResponse(ctx context.Context, engineCall *engine.Call, record driver.ClaimResult) driver.ClaimResult {
	if record.Decision != driver.DecisionUncertain || !c.settings.replaysInconclusive || c.op.guarantee != AtMostOnce || engineCall.Step != nil {
		return record
	}
	if c.op.former.LacksSecretOf(record.Fingerprint, engineCall.Fingerprint) { // the response may be another request's
		return record
	}
	// If this read fails, the caller learns that the outcome is unknown, which is true too.
	kept, err := engine.ReadLastFailure(driver.HideTransactions(ctx), c.op.driver, &driver.Record{Key: engineCall.Key})
	if err != nil || kept.Fence != record.Fence || len(kept.Input) == 0 {
		return record
	}
	record.Decision = driver.DecisionCompleted
	record.Outcome = kept.Input
	return record
}
