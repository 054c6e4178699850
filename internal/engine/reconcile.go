package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/lazyctx"
)

// shouldReconcile reports whether the call must run the WithReconcile callback to resolve an unknown
// outcome.
func (e *Engine) shouldReconcile(c *Call, record *driver.ClaimResult) bool {
	return record.Decision == driver.DecisionUncertain && c.Settings.Reconcile &&
		driver.SameFingerprint(record.Fingerprint, c.Fingerprint) && c.Settings.UntilReconciling(record) == 0
}

// UntilReconciling returns how long the outcome of an uncertain record has to stay unknown before a
// call may reconcile it.
func (s *Settings) UntilReconciling(record *driver.ClaimResult) time.Duration {
	if s.ReconcileAfter == 0 {
		return 0
	}
	now := record.DecidedAt
	if now.IsZero() { // the store cannot tell its time
		now = time.Now()
	}
	return max(s.ReconcileAfter-max(now.Sub(record.CompletedAt), 0), 0)
}

// reconcile asks the task what the earlier runs of the key have done. The ending is NotStarted if the function may run now. If the
// task cannot find out, the error says why.
//
// Task.Reconcile gets a separate Run, which ends with r. So what the task declares on that Run, for example NoEffect, does not
// apply to the key. Only a retention is passed on to r.
func (r *Run) reconcile() (runResult, error) {
	lookup := &Run{
		Context: lazyctx.Context{Parent: r}, Call: r.Call, engine: r.engine,
		Fence: r.Fence, Generation: r.Generation, Attempt: r.Attempt, ClaimedAt: r.ClaimedAt,
		stepsKept: r.stepsKept,
	}
	defer lookup.stop() // also after a panic
	found := r.Task.Reconcile(lookup, r.Key)
	retention := lookup.stop().retention

	switch {
	case found.Err != nil:
		detail := "the reconciler could not determine what happened"
		return runResult{ending: NotResolved}, &Problem{Reason: OutcomeUnknown, Detail: detail, Err: found.Err}
	case !found.NotRun:
		return runResult{ending: Resolved, outcome: found.Outcome, failure: found.Failure, retention: retention}, nil
	case r.Err() != nil || r.leaseIsOver(): // another call may also have reconciled the key, and run the function
		detail := "the lease expired or the context was done before the function started"
		return runResult{ending: NotStarted}, &Problem{Reason: StoreFailed, Detail: detail, Err: context.Cause(r)}
	}
	return runResult{ending: NotStarted}, r.Retain(retention)
}
