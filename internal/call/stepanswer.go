package call

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
)

// stepAnswer describes how a step's call ended.
type stepAnswer struct {
	engine.Answer

	isUnreadable   bool  // the record has an outcome that could not be decoded
	storedFailure  error // the failure that an earlier call stored, marked as permanent, or nil
	unusable       error // why the step can't use an outcome that an operator recorded, or nil
	failureDecoded bool  // the registered errors in storedFailure could be decoded
}

// askStepEngine passes a step's call to the engine, and decodes the stored outcome if the body didn't run.
func askStepEngine(ctx context.Context, body anyTask, execution engine.Execution, s engine.Settings) (a stepAnswer, err error) {
	b := body.baseCall()
	settings := *b.Parent.Config
	settings.Settings = s
	// A step is part of its call, so the observer doesn't see it as a call of its own.
	settings.Observer = core.Observer{}
	b.Config = &settings
	if b.storedResultType, err = b.Op.ResultType(body.resultType(), b.Config); err != nil {
		return a, b.NewError(api.ErrConfig, err)
	}

	b.Execution = execution
	b.Execution.Settings = &settings.Settings
	b.Execution.Origin = b
	_, a.Answer, err = b.askEngine(ctx, b.Op.StepEngine, body, &b.Execution)
	if a.Ran {
		return a, err
	}

	if a.Record.Decision == driver.DecisionCompleted && callstate.ParseOwner(a.Record.Owner).Role == callstate.SettledStep {
		if a.unusable = checkSettledOutcome(body, &a.Answer, err); a.unusable != nil {
			body.resetResult()
			return a, err
		}
	}
	a.isUnreadable = errors.Is(err, api.ErrUnreadable)
	switch e := err.(type) { //nolint:errorlint // a wrapped error belongs to another call
	case *api.Error:
		if errors.Is(e.Reason, api.ErrMismatch) {
			e.Detail, e.Err = "", api.ErrOtherRequest
		}
		// Replace the engine's detail, such as "the context was done before the call began". The
		// error has the enclosing call's key, so that detail would suggest that the whole call
		// never began, rather than only this step.
		if errors.Is(e.Reason, api.ErrStore) {
			e.Err = cmp.Or(e.Err, errors.New(e.Detail))
			e.Detail = fmt.Sprintf("could not start step %q, but the function may already have taken effect", execution.Step.Name)
		}
	case *api.ReplayedError:
		a.storedFailure = core.Permanent(withWrappedErrorHashes(b.Op, e, execution.Key, a.Record.Outcome))
		a.failureDecoded = e.Err != nil
	}
	return a, err
}

// checkSettledOutcome explains why the step can't use an outcome that an operator recorded, or
// returns nil. replayErr is the error from decoding it.
func checkSettledOutcome(body anyTask, a *engine.Answer, replayErr error) error {
	switch e := replayErr.(type) { //nolint:errorlint // a wrapped error belongs to another call
	case *api.ReplayedError:
		if e.Err == nil {
			return fmt.Errorf("the operation has no registered error that matches %q", e.Name)
		}
	case *api.Error:
		if errors.Is(e.Reason, api.ErrUnreadable) {
			return e.Err
		}
	case nil:
		plain, _ := envelope.Open(a.Record.Outcome)
		if o, err := envelope.Parse(plain); err == nil && outcome.IsFromOperator(&o) {
			return outcome.CheckAllFieldsGiven(o.Payload, body.resultPtr())
		}
	}
	return nil
}

// withWrappedErrorHashes lets a step's replayed failure match the errors that the original wrapped, using
// the hashes that were stored with it (see [outcome.Traces]).
func withWrappedErrorHashes(op *core.Operation, replayed error, key driver.Key, stored []byte) error {
	plain, err := op.Format.Open(key, stored)
	if err != nil {
		return replayed
	}
	o, err := envelope.Parse(plain)
	if err != nil {
		return replayed
	}
	return api.WithTraces(replayed, outcome.DecodeTraces(o.Payload))
}
