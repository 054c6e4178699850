package idem

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// StepOn is like [Step], but fn runs in a transaction of op, which must be an ExactlyOnce operation. So its
// writes happen exactly once, even if the process dies right after their commit. Use it to book in the
// database inside a function that also calls other services. fn gets the transaction as every ExactlyOnce
// function does, and can use [AfterCommit] and [Later]. op may have another store than the function around it.
//
// The step is remembered for as long as the key of that function can run again. If the process dies between the
// commit and the end of the step, the record in op tells the next run that the step has finished. That record is
// kept for two days longer than an outcome of the function would be. If the next run comes later than that, and
// finds neither record, StepOn returns [ErrOutcomeUnknown] and does not run fn. [Operation.Forget] does not
// remove the record in op, so let fn return an ID instead of personal data.
//
// Inside fn, [FromContext] returns the run of the transaction, not that of the function around it.
func StepOn[T any](ctx context.Context, op *Operation, name string, fn func(context.Context) (T, error)) (T, error) {
	var none T
	switch {
	case !op.built() || op.guarantee != ExactlyOnce:
		return none, configError("", "StepOn(%q) needs an ExactlyOnce operation; without a transaction, use Step", name)
	case fn == nil:
		return none, configError(op.alias, "the function of the step %q must not be nil", name)
	}

	return Step(ctx, name, func(ctx context.Context) (T, error) {
		step := stepIn(ctx, engine.FromContext(ctx))
		retention := step.bookingRetention()
		book := fn
		if step.mayHaveOutlived(retention) {
			book = func(context.Context) (T, error) { return none, step.refuseBooking() }
		}
		return Execute(ctx, step.bookingKey(), book, On(op), WithRetention(retention))
	})
}

// bookingKey returns the key of the ExactlyOnce call of a step. Like the record of the step, it belongs to one
// generation of the run's key.
func (p stepPath) bookingKey() string {
	var generation int64 // each run of an ExactlyOnce function begins a generation
	if p.isStored() {
		generation = p.run.Generation
	}
	return identity.UUID(p.run.Key.Scope, p.run.Key.ID, "", strconv.FormatInt(generation, 10), p.path)
}

// bookingRetention returns how long the outcome of that call is kept.
func (p stepPath) bookingRetention() time.Duration {
	kept := p.run.Settings.HalfDoneRetention()
	if kept == RetainForever {
		return kept
	}
	return engine.Sum(kept, engine.StepLife)
}

// mayHaveOutlived reports whether an earlier run may have stored an outcome that has expired by the end of this one.
func (p stepPath) mayHaveOutlived(retention time.Duration) bool {
	age := p.run.ClaimedAt.Sub(time.UnixMicro(p.run.Generation))
	return p.isStored() && p.run.Fence != p.run.Generation && engine.Sum(age, p.run.Settings.MaxLease) >= retention
}

func (p stepPath) refuseBooking() error {
	p.run.RefuseStep()
	detail := fmt.Sprintf("the step %q may have been committed so long ago that its record has expired: "+
		"finish the request by hand and call Operation.Resolve, or call Operation.Forget to run all steps again", p.name())
	return callOf(p.run).Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, Detail: detail})
}
