package call

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/format/outcome"
)

// recordFailureInOuterRun tells the enclosing run that this nested call failed transiently. If the
// enclosing function goes on to return a permanent error, idem can then warn that the nested call
// will never be retried.
func (c *Call) recordFailureInOuterRun(ctx context.Context, err error) {
	run := engine.FromContext(ctx)
	if run == nil || run.Ended() {
		return
	}

	_ = outcome.Guard(func() error { // the methods of err may panic
		if c.Classifier().IsKnownTransient(err) {
			callOfRun(run).steps.addNestedCallError(run, err)
		}
		return nil
	})
}

// revealCauseToOuterRun adds the cause of ctx to a nested call's error, if the call returned the
// stand-in for that cause, and the enclosing function is the one that canceled ctx.
func revealCauseToOuterRun(ctx context.Context, err error) error {
	run := engine.FromContext(ctx)
	if run == nil || ctx.Err() == nil || run.Ended() {
		return err
	}
	_ = outcome.Guard(func() error { // the methods of the errors may panic
		if cause := context.Cause(ctx); errors.Is(err, engine.ErrHiddenCause) && !failure.Same(cause, context.Cause(run)) {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil
	})
	return err
}

// renewForOuterRun restarts the retention of an outcome that an earlier run of the enclosing
// function stored. Otherwise, a job that keeps failing would repeat its nested charge every day. A
// retention that the program chose is left alone, because it may end on purpose.
func (c *Call) renewForOuterRun(ctx context.Context, key driver.Key, record *driver.ClaimResult) {
	const renewalInterval = time.Hour

	run := engine.FromContext(ctx)
	switch {
	case !mayBelongToOuterKey(run, record), record.Decision != driver.DecisionCompleted:
	case c.Config.HasRetention, record.LifeLeft > c.Config.Retention-renewalInterval:
	// Attempt.Retain or WithFailureRetention chose a shorter one. FenceMemory allows for skewed clocks.
	case time.Since(record.CompletedAt)+record.LifeLeft+driver.FenceMemory < c.Config.Retention:
	// The transaction may hold the record's lock, or the pool's last connection.
	case ctx.Value(driver.TransactionKey{}) != nil:
	default: // if this fails, the next run tries again
		_, _ = engine.Resolve(ctx, c.Op.Driver, driver.ResolveParams{
			Key: key, Fence: record.Fence, Action: driver.ResolveRetain, Retention: c.Config.Retention, Format: engine.RecordFormat,
		})
	}
}

// mayBelongToOuterKey reports whether an earlier run of the enclosing function may have stored the
// outcome. One that's older than the enclosing key came from another call. run may be nil.
func mayBelongToOuterKey(run *engine.Run, record *driver.ClaimResult) bool {
	return run != nil && run.Attempt > 1 && !record.CompletedAt.Add(driver.FenceMemory).Before(time.UnixMicro(run.Generation))
}
