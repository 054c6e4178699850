package idem

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// ReconcileFunc determines what happened to a key whose outcome is unknown, for example by asking
// the payment provider. It returns [Succeeded], [Failed], or [NotRun], or an error if it can't
// tell. Its context carries an [Attempt] (see [FromContext]) whose StepKey and DownstreamKey
// methods return the same keys as in the original run. To compute a key that a step sent, pass
// StepKey the step's name.
//
// Don't update your own data here, because a ReconcileFunc can run twice for one key. For an HTTP
// route, pass Succeeded an idemhttp.Response that has a Status, or clients receive
// response_omitted.
//
// Keep in mind that a process that was merely paused can still act after you return NotRun (see
// [WithReconcileAfter]).
type ReconcileFunc func(ctx context.Context, key string) (Outcome, error)

// WithReconcile makes a call run f when its key's outcome is unknown, instead of returning
// [ErrOutcomeUnknown]. What happens next depends on f:
//
//   - If it returns Succeeded or Failed, the call stores and returns that outcome.
//   - If it returns NotRun, the call runs its function.
//   - If it fails or panics, or its process crashes, the outcome stays unknown. Its error is logged
//     as "reconciler failed."
//
// Use it with AtMostOnce, [PolicyHold], or [WithRerunWindow]. Otherwise, a timeout or crash doesn't
// make the outcome unknown, so a retry runs the function again without calling f. You must also
// pass [WithReconcileAfter].
//
// On an operation, f applies to every function. If it only looks up charges, pass this option to
// the charge's [Wrap] or [Execute] instead, or f would return NotRun for a refund, which is then
// paid twice.
//
// Don't reconcile an entire saga. Succeeded and Failed end the whole function, so the remaining
// steps that would record or release the funds never run. Instead, run the saga under AtLeastOnce,
// and make the payment a nested AtMostOnce call with this option.
//
// Only one call at a time runs f for a given key, under a lease that's renewed while f runs. Other
// calls with that key behave as if the function were running, returning an error or waiting if they
// use [WithWait]. Calls with different keys may run f concurrently.
//
// ExactlyOnce operations and [UntilDone] functions reject this option. By default, an outcome stays
// unknown until you call [Operation.Resolve] or [Operation.Forget], or its record expires.
func WithReconcile(f ReconcileFunc) Option {
	return settingOption(func(s *settings, op *Operation) error {
		switch {
		case op.guarantee == ExactlyOnce:
			return errors.New("WithReconcile: ExactlyOnce calls need no reconciler, because the database knows what committed; remove the option")
		case !op.caps.Features.Has(driver.FeatureReconcile):
			return fmt.Errorf("WithReconcile: the %s driver lacks driver.FeatureReconcile", op.caps.Name)
		}
		s.reconcile, s.Reconcile = f, true
		return errIfNil("WithReconcile", f == nil)
	})
}

// WithReconcileAfter delays the [WithReconcile] function until an outcome has been unknown for d.
// Until then, calls return [ErrOutcomeUnknown] with Error.RetryAfter set. The delay restarts
// whenever the function fails to determine what happened.
//
// The earlier run's request may still be in flight, or its process may only be paused. If that
// request arrives after the [ReconcileFunc] returns [NotRun], the effect happens twice, so choose a
// d that exceeds the longest possible delay.
//
// There is no default. With 0, the next call reconciles immediately.
func WithReconcileAfter(d time.Duration) Option {
	set := settingOption(func(s *settings, op *Operation) error {
		if op.guarantee == ExactlyOnce {
			return errors.New("WithReconcileAfter: ExactlyOnce calls need no reconciler, because the database knows what committed; " +
				"remove the option")
		}
		s.ReconcileAfter = d
		s.hasReconcileAfter = true
		return nil
	})
	if d == 0 {
		return set
	}
	return durationOption("WithReconcileAfter", d, set)
}

// Reconcile implements [engine.Origin].
func (c *call) Reconcile(ctx context.Context, key driver.Key) engine.Finding {
	found := c.runReconciler(ctx, key)
	if found.Err != nil {
		c.logReconcilerFailure(ctx, found.Err)
	}
	return found
}

func (c *call) runReconciler(ctx context.Context, key driver.Key) engine.Finding {
	o, err := c.settings.reconcile(ctx, c.key)
	if err != nil {
		return engine.Finding{Err: err}
	}
	// A reconciler that was merely canceled learned nothing, so its error must not be stored as the
	// call's failure.
	if isInterrupted(ctx, o.err) {
		return engine.Finding{Err: o.err}
	}
	if o.action == driver.ResolveNotRun {
		return engine.Finding{NotRun: true}
	}

	if o, err = c.coder().checkAndAdaptOutcome(key, o); err != nil {
		return engine.Finding{Err: err}
	}
	stored, err := c.coder().encodeOutcome(key, o, c.storedResultType)
	return engine.Finding{Outcome: stored, Failure: o.err, Err: err}
}

// logReconcilerFailure logs the error of the reconciler that ran with ctx. The call returns that
// error too, but a transport turns it into an ordinary "outcome unknown" response, so none of the
// program's code would see it.
func (r *reporter) logReconcilerFailure(ctx context.Context, cause error) {
	const message = "reconciler failed"
	op := r.op
	if op.logLimits.reconcilerFailures.Allow("", func(omitted int) { op.logOmittedLines(message, omitted) }) {
		about := r.info()
		about.Fence = engine.FromContext(ctx).Fence
		op.logCallWarning(ctx, message, about, cause)
	}
}
