package call

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/nested"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A rerun compares the notes of nestedbegun.go with the nested calls that it made. Making a call isn't enough, because
// it may have been canceled before its claim, or have failed before it came to the payment inside it.

const skippedCallText = "an earlier run began a nested call or a job that this run did not reach"

// reachedCall is a nested call or job that a rerun made. The zero value accounts for everything inside it.
type reachedCall struct {
	failedSince time.Time   // when the record began, if the call isn't a payment itself, and failed
	failedRun   *engine.Run // that call's run, if its failure wasn't stored, and so wasn't checked either
}

// noteReachedInCaller tells the run in ctx that it came to the nested call or job with this key.
func noteReachedInCaller(ctx context.Context, key driver.Key, reached reachedCall) {
	if run := engine.FromContext(ctx); run != nil && run.FollowsRun() {
		t := &callOfRun(run).steps
		t.mu.Lock()
		defer t.mu.Unlock()
		t.reached().calls[key] = reached
	}
}

// noteEndInCaller follows a nested call.
func (c *Call) noteEndInCaller(ctx context.Context, a *engine.Answer, err error) {
	hasOutcome := a.Recorded || a.Record.Decision == driver.DecisionExpired
	switch {
	case err == nil, hasOutcome && c.isUntilDone():
		noteReachedInCaller(ctx, c.Execution.Key, reachedCall{})
	case hasOutcome:
		noteReachedInCaller(ctx, c.Execution.Key, reachedCall{failedSince: time.UnixMicro(a.Record.Generation)})
	}
}

// noteFailureInCaller follows the function of a nested call that isn't a payment. If that failure is then stored,
// [Call.noteEndInCaller] replaces this.
func noteFailureInCaller(run *engine.Run) {
	noteReachedInCaller(run.Parent, run.Key, reachedCall{failedSince: time.UnixMicro(run.Generation), failedRun: run})
}

// skippedCalls returns the notes in listed whose payments this run doesn't account for by its own nested calls.
func (r stepRunner) skippedCalls(ctx context.Context, listed []driver.Step) (skipped []driver.Step, _ error) {
	m := nested.Memory{Run: r.run}
	byHash := map[string]reachedCall{}
	r.call.steps.mu.Lock()
	for key, reached := range r.call.steps.reached().calls {
		byHash[m.Hash(key)] = reached
	}
	r.call.steps.mu.Unlock()

	for _, entry := range listed {
		b, isNote := nested.AsBegun(&entry)
		if !isNote {
			continue
		}
		reached, isReached := byHash[b.Call]
		// A record that's younger than the note replaced one that expired. FenceMemory allows for skewed clocks.
		isSkipped := !isReached || reached.failedSince.After(entry.CompletedAt.Add(driver.FenceMemory))
		if !isSkipped && reached.failedRun != nil {
			hidden, err := stepsOf(reached.failedRun).hiddenByFailure(ctx)
			if err != nil {
				return nil, err
			}
			isSkipped = hidden != ""
		}
		if isSkipped {
			skipped = append(skipped, entry)
		}
	}
	return skipped, nil
}

// hidesCall reports whether the run's steps fail to account for one of the results of [stepRunner.skippedCalls].
// missed names the finished steps that the run doesn't account for.
func (r stepRunner) hidesCall(skipped []driver.Step, steps reachedSteps, finished []driver.Step, missed []string) bool {
	isAccountedFor := map[nested.Place]bool{}
	for _, f := range finished {
		if !slices.Contains(missed, f.Name) {
			isAccountedFor[nested.InStep(identity.JoinParts(strings.Split(steprecord.NameInList(f.Name), " / ")...))] = true
		}
	}
	byName := steps.byListedName()
	for p, step := range steps {
		isAccountedFor[nested.InStep(p.names)] = step.hasOutcome || isInsideOutcome(byName, p.displayName())
	}

	rejoined := steps.rejoinedAt()
	return slices.ContainsFunc(skipped, func(entry driver.Step) bool {
		b, _ := nested.AsBegun(&entry)
		switch isAccounted, isKnown := isAccountedFor[b.Place]; {
		case b.Place == nested.Called:
			return true
		case b.Place == nested.Enqueued: // it counts like a finished step; see [reachedSteps.missedFinished]
			return entry.CompletedAt.After(rejoined)
		case isKnown:
			return !isAccounted
		default: // with a window, a step that the run skipped is checked as a whole
			return r.run.Settings.RerunWindow == 0
		}
	})
}

// checkingCalls wraps the function of an ordinary step in a rerun. Once the step's failure is stored, it accounts for
// the step's payments, and a fallback may follow it, so it has to be checked first.
func checkingCalls[T any](r stepRunner, fn func(context.Context) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) {
		result, err := fn(ctx)
		guard := r.guardOfFailure()
		if err == nil || guard == nil || guard.FoundNotRun || r.call.Classifier().DeclaredKind(ctx, err) != driver.KindDomain {
			return result, err
		}

		listed, readErr := steprecord.Listed(ctx, r.call.Op.Driver, r.run.Key, r.run.Generation)
		here := nested.InStep(currentStep(ctx, r.run).names)
		listed = slices.DeleteFunc(listed, func(entry driver.Step) bool {
			b, _ := nested.AsBegun(&entry)
			return b.Place != here
		})
		var skipped []driver.Step
		if readErr == nil {
			skipped, readErr = r.skippedCalls(ctx, listed)
		}
		switch {
		case readErr != nil:
			return result, r.unreadStepsError(readErr)
		case len(skipped) > 0 && !r.hasOpenNestedCall():
			return result, r.withhold(ctx, guard, skippedCallText, err)
		}
		return result, err
	}
}
