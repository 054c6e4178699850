package call

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
)

// Reconcile implements [engine.Origin].
func (c *Call) Reconcile(ctx context.Context, key driver.Key) engine.Finding {
	found := c.runReconciler(ctx, key)
	if found.Err != nil {
		c.LogReconcilerFailure(ctx, found.Err)
	}
	return found
}

func (c *Call) runReconciler(ctx context.Context, key driver.Key) engine.Finding {
	o, err := c.Config.Reconciler(ctx, c.Key)
	if err != nil {
		return engine.Finding{Err: err}
	}
	// A reconciler that was merely canceled learned nothing, so its error must not be stored as the
	// call's failure.
	if core.IsInterrupted(ctx, o.Err) {
		return engine.Finding{Err: o.Err}
	}
	if o.Action == driver.ResolveNotRun {
		return engine.Finding{NotRun: true}
	}

	if o, err = c.coder().CheckAndAdaptOutcome(key, o); err != nil {
		return engine.Finding{Err: err}
	}
	stored, err := c.coder().EncodeOutcome(key, o, c.storedResultType)
	return engine.Finding{Outcome: stored, Failure: o.Err, Err: err}
}
