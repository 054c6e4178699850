package call

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/engine"
)

// Attempt is one run of a function, as seen from one of its steps or from outside them all.
type Attempt struct {
	run  *engine.Run
	step string // the path of the step whose context was passed to AttemptOf; empty outside of steps
}

// AttemptOf returns the innermost run in ctx, or false if there's none.
func AttemptOf(ctx context.Context) (a Attempt, ok bool) {
	run := engine.FromContext(ctx)
	if run == nil {
		return Attempt{}, false
	}
	return Attempt{run: run, step: currentStep(ctx, run).names}, true
}

// UnitTestAdvice ends the message for code that needs a run but has none.
const UnitTestAdvice = "; in a unit test, run your code inside idem.Do (see " +
	"https://github.com/idem-go/idem/blob/main/docs/how-to/test-crashes.md#unit-test-a-handler)"

func (a Attempt) call() *Call { return callOfRun(a.run) }

// Operation returns the operation's alias.
func (a Attempt) Operation() api.Alias { return a.call().Op.Alias }

// Key returns the key that was passed to the call.
func (a Attempt) Key() string { return a.call().Key }

// Fence returns the run's fencing token.
func (a Attempt) Fence() int64 { return a.run.Fence }

// Number returns the run's attempt number.
func (a Attempt) Number() int { return a.run.Attempt }

// Retain sets how long the run's outcome is kept.
func (a Attempt) Retain(d time.Duration) error {
	if err := core.CheckDuration("Retain", d); err != nil {
		return a.call().NewError(api.ErrConfig, err)
	}
	a.call().Op.LogMissingUnit(core.CheckUnit("Attempt.Retain", d))
	return a.run.Retain(d)
}

// DoNotRecord keeps the run's outcome from being stored.
func (a Attempt) DoNotRecord() error {
	if a.call().Op.Guarantee == driver.ExactlyOnce {
		return a.call().NewError(api.ErrConfig, errors.New("DoNotRecord cannot be used under ExactlyOnce; "+
			"return a transient error to roll back the transaction"))
	}
	return a.run.DoNotRecord()
}

// NoEffect declares that the run changed nothing beyond its finished steps.
func (a Attempt) NoEffect() error {
	if a.call().Op.Guarantee == driver.ExactlyOnce {
		return a.call().NewError(api.ErrConfig, errors.New("NoEffect cannot be used under ExactlyOnce; "+
			"return a transient error to roll back the transaction"))
	}
	return a.run.NoEffect(a.step)
}

// AfterCommit runs f once the transaction in ctx commits, or immediately if there's none.
func AfterCommit(ctx context.Context, f func(context.Context)) error {
	if f == nil {
		return api.ConfigError("", "AfterCommit: the function must not be nil")
	}
	// Wait for a hidden transaction rather than refuse, because programs often ignore this error.
	if request := enlist.HiddenTransaction(ctx); request != nil && hiddenRun(ctx) != nil {
		ctx = request
	}
	err := engine.AfterCommit(ctx, f)
	if err == nil {
		return nil
	}

	refused := api.ConfigError("", "AfterCommit: %w", err)
	// Send a notice as well, because a program that ignores this error would lose its callback in
	// silence.
	if run := engine.FromContext(ctx); run != nil {
		callOfRun(run).Notify(ctx, engine.Notice{Kind: engine.NoticeTransaction, Err: refused})
	}
	return refused
}
