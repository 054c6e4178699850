package call

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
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
	skipped, err := r.skippedCalls(ctx, listed)
	if err != nil {
		return "", err
	}
	reached, finished := r.call.steps.reachedSteps(), steprecord.WithoutNotes(listed)
	names := reached.outsideOutcomes(reached.missedFinished(finished))
	switch {
	case len(skipped) > 0 && !r.run.FoundNotRun && r.hidesCall(skipped, reached, finished, names):
		return skippedCallText, nil
	case r.run.Settings.RerunWindow == 0:
		return "", nil
	case r.run.FoundNotRun && !r.call.isUntilDone():
		if names, err = r.settledAsSuccess(ctx, names); err != nil {
			return "", err
		}
	}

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

// settledAsSuccess returns those of the finished steps whose success an operator recorded. Continuing their call
// takes the same finding as "not run," but says the opposite.
func (r stepRunner) settledAsSuccess(ctx context.Context, finished []string) (settled []string, _ error) {
	call := driver.Record{Key: r.run.Key, Generation: r.run.Generation}
	for _, name := range finished {
		step, err := engine.Inspect(ctx, r.call.Op.Driver, steprecord.KeyOf(&call, name))
		if err != nil {
			return nil, err
		}
		if callstate.ParseOwner(step.Record.Owner).Role == callstate.SettledStep {
			settled = append(settled, name)
		}
	}
	return settled, nil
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
	if run == nil || callOfRun(run) != c || c.isUntilDone() {
		return err
	}
	if err != nil {
		noteFailureInCaller(run)
	}
	r := stepsOf(run)
	guard := r.guardOfFailure()
	switch {
	case guard == nil, run.StoresNothing():
		return err
	case err == nil && !run.ResultFailed(), err != nil && !c.endsRequest(ctx, err):
		return err
	case err != nil && r.hasOpenNestedCall() && c.Classifier().StoresFailures(): // see [Call.Judge]
		return err
	}

	switch hidden, readErr := r.hiddenByFailure(ctx); {
	case readErr != nil:
		return r.unreadStepsError(readErr)
	case hidden != "":
		return r.withhold(ctx, guard, hidden, err)
	}
	return err
}

// endsRequest reports whether err is a permanent failure that no later run would replace.
func (c *Call) endsRequest(ctx context.Context, err error) bool {
	if !c.Classifier().StoresFailures() && !c.Config.DropsRefusedRequests {
		return false
	}
	return c.Classifier().DeclaredKind(ctx, err) == driver.KindDomain || c.isJob() && c.onlyPassesOnDecline(ctx, err)
}

// guardOfFailure returns the run whose outcome becomes unknown if this one's failure hides work, or nil if it can't hide
// any. A call between a payment and the call that guards it stays released, so that an operator has one key to settle.
func (r stepRunner) guardOfFailure() *engine.Run {
	if !r.run.MayFollowWork || !r.run.CanKeepStepNotes() {
		return nil
	}
	for _, run := range guardedRuns(r.run) {
		switch {
		case run.FoundNotRun && run != r.run:
			return nil
		case callOfRun(run).guardsPayments():
			return run
		}
	}
	return nil
}

// withhold stops guard, and returns what replaces the failure err, which may be nil.
func (r stepRunner) withhold(ctx context.Context, guard *engine.Run, hidden string, err error) error {
	if err != nil {
		hidden += "; it failed with: " + messageOf(err)
	}
	r.call.Op.LogCallWarning(ctx, hiddenWorkLogText, r.call.Info(), errors.New(hidden))
	withheld := r.call.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: guard == r.run, Detail: hidden})
	guard.AwaitFinding()
	callOfRun(guard).steps.stop(guard, withheld)
	return withheld
}

const unreadStepsText = "a failure is not stored, because the steps of earlier runs cannot be read"

func (r stepRunner) unreadStepsError(err error) error {
	return r.call.Error(&engine.Problem{Reason: engine.StoreFailed, Detail: unreadStepsText, Err: err})
}
