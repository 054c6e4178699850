package call

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A permanent failure speaks only for the work that its run reached. If an earlier run began other work, as before a
// quota was used up or a deployment added a check, that work may have taken effect. A call with a rerun window, which
// every UntilDone call has, then becomes unknown instead of storing the failure. A job without a window does so only for a
// nested payment.
//
// Other calls store it, because no one may be settling their unknown outcomes, and a check is often right.

const hiddenWorkLogText = "a failure is not stored, because it could hide an earlier run's effect"

// hiddenByFailure describes the work of earlier runs that this run's permanent failure doesn't account
// for, or returns "" if there's none. In an UntilDone function, call it after [stepRunner.endRun].
func (r stepRunner) hiddenByFailure(ctx context.Context) (string, error) {
	if !r.run.FollowsRun() {
		return "", nil
	}
	if hidden := r.hiddenOutsideOfSteps(); hidden != "" {
		return hidden, nil
	}

	// Read these again, because a run that lost its lease may have begun more.
	listed, err := steprecord.Listed(ctx, r.call.Op.Driver, r.run.Key, r.run.Generation)
	if err != nil {
		return "", err
	}
	reached := r.call.steps.reachedSteps()
	if !r.run.FoundNotRun && r.skipsNestedCall(listed, reached) {
		return "an earlier run began a nested call or a job that this run did not reach", nil
	}
	if r.run.Settings.RerunWindow == 0 {
		return "", nil
	}

	finished := steprecord.WithoutNotes(listed)
	names := reached.missedFinished(finished)
	if !r.run.FoundNotRun {
		interrupted, err := r.missedInterrupted(ctx, reached)
		if err != nil {
			return "", err
		}
		names = slices.Concat(names, interrupted, reached.missedMarked(finished))
	}
	if names = reached.outsideOutcomes(names); len(names) == 0 {
		return "", nil
	}
	return fmt.Sprintf("an earlier run began the steps %q, which this run did not reach", names), nil
}

// hiddenOutsideOfSteps is the part of [stepRunner.hiddenByFailure] that comes from an UntilDone call's note.
func (r stepRunner) hiddenOutsideOfSteps() string {
	if !r.call.isUntilDone() {
		return ""
	}
	switch call := r.call.steps.callNote(); {
	case r.call.steps.countAsked(call.Keys) < len(call.Keys):
		return "an earlier run asked for a provider's key that this run did not"
	case call.MayHaveSent:
		return "an earlier run was interrupted outside of steps, and this run asked for no provider's key"
	case call.WaitsForCall && !r.call.madeNestedPayment():
		return "an earlier run was waiting for a nested call that this run did not make"
	}
	return ""
}

// withholdIfHiding returns err, unless the function of a call without UntilDone ended with a failure that hides an
// earlier run's work. err is nil if a transport's response is the failure.
func (c *Call) withholdIfHiding(ctx context.Context, err error) error {
	run := engine.FromContext(ctx)
	if run == nil || !run.FollowsRun() || callOfRun(run) != c || c.isUntilDone() || !run.CanKeepStepNotes() || run.StoresNothing() {
		return err
	}
	guarded := guardedRuns(run)
	switch {
	case len(guarded) == 0, run.FoundNotRun, !run.MayFollowWork:
		return err
	case err == nil && !run.ResultFailed(), err != nil && !c.endsRequest(ctx, err, len(guarded) > 1):
		return err
	}
	// A call between a payment and the call that guards it stays released, so that an operator has one key to settle.
	guard := guarded[slices.IndexFunc(guarded, func(r *engine.Run) bool { return callOfRun(r).guardsPayments() })]
	if guard.FoundNotRun {
		return err
	}

	hidden, readErr := stepsOf(run).hiddenByFailure(ctx)
	switch {
	case readErr != nil:
		return c.Error(&engine.Problem{Reason: engine.StoreFailed, Detail: unreadStepsText, Err: readErr})
	case hidden == "":
		return err
	case err != nil:
		hidden += "; it failed with: " + messageOf(err)
	}
	c.Op.LogCallWarning(ctx, hiddenWorkLogText, c.Info(), errors.New(hidden))
	withheld := c.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: guard == run, Detail: hidden})
	guard.AwaitFinding()
	callOfRun(guard).steps.stop(guard, withheld)
	return withheld
}

const unreadStepsText = "a failure is not stored, because the steps of earlier runs cannot be read"

// endsRequest reports whether err is a permanent failure that no later run would replace. If isNested, the enclosing
// call may store it.
func (c *Call) endsRequest(ctx context.Context, err error, isNested bool) bool {
	if !isNested && !c.Classifier().StoresFailures() && !c.Config.DropsRefusedRequests {
		return false
	}
	return c.Classifier().DeclaredKind(ctx, err) == driver.KindDomain || c.isJob() && c.onlyPassesOnDecline(ctx, err)
}
