package call

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/owner"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// A step with a lookup repeats its request only if the provider would recognize it, or if a search shows
// that no earlier one arrived. A search shows that only if it runs after the last request must be visible,
// and if every request carried the key that it searches for.

// minRequestTime is the least time that an attempt has for its search and its request together.
const minRequestTime = time.Minute

// These complete the sentence of [stepRunner.cannotTell].
const (
	stillArrivingText = "its last request may not be visible yet; idem waits until it must be, and then asks the provider"
	settleAdvice      = "; check with the provider, and then settle it with idem resolve or Operation.Resolve"
	withoutLookupText = "it began without a lookup" + settleAdvice
	mixedText         = "a request may have been sent without a lookup, so a search may miss it" + settleAdvice
	changedKeyText    = "an earlier run sent another key, as after a change of Provider.KeyPurpose" + settleAdvice
	abandonedText     = "the function succeeded without reaching it, as after a rename" + settleAdvice
	windowEndedText   = "it has no lookup, and its rerun window ended" + settleAdvice
)

// stepLookup is one attempt of a step with a lookup.
type stepLookup struct {
	// Deadline is when the attempt's search and request must end. The next attempt counts on it.
	deadline time.Time

	runner   stepRunner
	name     string
	step     stepPath
	provider Provider
	key      string // the key that the step sends

	attempts      int       // before this one
	lastAttemptAt time.Time // by the store's clock
	hasOutcome    bool
	isInterrupted bool // an earlier attempt may have sent a request
	hasMarker     bool
	isVisible     bool // a search would find any such request
	startsOver    bool // an operator found that the requests that a search would miss had no effect

	note        owner.Note // to store with the claim
	postponedBy error      // the step fails with this error without a claim, which would restart its wait
	began       bool       // the step's body ran
}

// newLookup prepares an attempt of the step with this name.
func (r stepRunner) newLookup(ctx context.Context, name, key string, p Provider) *stepLookup {
	l := &stepLookup{runner: r, name: name, step: currentStep(ctx, r.run).child(name), provider: p, key: key}
	l.runner.lookup = l
	return l
}

// run is like [stepRunner.step]. The body must call [stepLookup.mustSearch] before anything else.
func (l *stepLookup) run(ctx context.Context, body anyTask) error {
	r := l.runner
	if !l.step.hasRecord() {
		return r.fail(engine.Misuse, fmt.Errorf("step %q has a lookup, but its run is unprotected; remove WithFailOpen", l.name))
	}
	if refusal := l.plan(ctx); refusal != "" {
		return r.refuse(l.name, refusal)
	}
	// Without its marker, no one could tell after a crash that the call may continue.
	findsNotes := steprecord.FindsNotes(r.call.Op.Driver, r.run.Key, r.run.Generation)
	if !findsNotes && l.needsMarker() {
		l.postponedBy = l.storeMarker(ctx)
	}

	limit := max(l.provider.SearchLag/2, minRequestTime)
	l.deadline = time.Now().Add(limit)
	simulation, isSimulated := engine.SimulationOf(ctx).(engine.LookupSimulation)
	if isSimulated {
		ctx = simulation.BeginLookup(ctx, l.provider.SearchLag)
	}
	l.isVisible = l.attempts == 0 || isSimulated && simulation.SkipsLookupDelay(l.provider.SearchLag) ||
		!l.lastAttemptAt.IsZero() && r.run.ClaimedAt.Sub(l.lastAttemptAt) >= engine.Sum(limit, l.provider.SearchLag)
	if l.postponedBy == nil && !l.isVisible && l.searchesAt(r.run.ClaimedAt) {
		l.postponedBy = r.cannotTell(l.name, stillArrivingText)
	}

	err := r.step(ctx, l.name, body, lookedUpStep)
	// An earlier version of idem may make the next attempt, and drop the step's note. If the marker can't
	// be stored either, the step then goes to an operator.
	if findsNotes && l.began && l.needsMarker() && r.call.steps.isOpenLookup(l.step) {
		_ = l.storeMarker(context.WithoutCancel(ctx))
	}
	return err
}

// plan reads the step's history, and chooses its note. It returns why the step must not run, or "".
func (l *stepLookup) plan(ctx context.Context) (refusal string) {
	r, key := l.runner, owner.HashKey(l.key)
	if err := l.readHistory(ctx); err != nil {
		l.isInterrupted, l.postponedBy = true, r.call.Error(engine.StoreProblem(ctx, err))
		return ""
	}

	fresh := owner.Note{HasLookup: true, Keys: []string{key}}
	switch call := r.call.steps.callNote(); {
	case l.hasOutcome: // the step runs only if the function retries a failure that this run stored
		l.note = fresh
		return ""
	case !l.isInterrupted && !r.knowsKey(&call, key): // the function used to send its request outside of steps
		return changedKeyText
	case !l.isInterrupted:
		l.note = fresh
		l.note.MayHaveSent = r.run.FollowsRun() && !r.run.FoundNotRun
		return ""
	case !r.knowsKey(&l.note, key):
		refusal = changedKeyText
	case !l.note.HasLookup && !l.resendsWithoutLookup():
		refusal = withoutLookupText
	}

	if _, isRetry := r.call.steps.findNote(l.step); !r.run.FoundNotRun || isRetry {
		return refusal
	}
	if refusal != "" || !l.note.HasLookup {
		l.note, l.startsOver = fresh, true
	}
	l.note.IsMixed, l.note.MayHaveSent = false, false
	return ""
}

// readHistory reads the step's record before the claim overwrites its note and the time of its last attempt.
func (l *stepLookup) readHistory(ctx context.Context) error {
	r := l.runner
	if _, isRetry := r.call.steps.findNote(l.step); !isRetry && !r.run.FollowsRun() {
		return nil
	}
	read, err := engine.Inspect(ctx, r.call.Op.Driver, l.step.recordKey())
	if err != nil {
		return err
	}
	step := &read.Record
	if l.hasOutcome = step.State == driver.StateCompleted; l.hasOutcome {
		return nil
	}
	if step.Attempt > 0 {
		l.attempts, l.lastAttemptAt, l.isInterrupted = step.Attempt, step.ClaimedAt, true
		l.note = owner.NoteOf(step.Owner)
	}
	if l.note.HasLookup {
		return nil
	}

	// Another claim may have dropped the note, or the step's record may have expired.
	marker, err := engine.Inspect(ctx, r.call.Op.Driver, l.marker().recordKey())
	if err != nil || marker.Record.State != driver.StateCompleted {
		return err
	}
	_, keepsNotes := driver.As[driver.BegunStepKeeper](r.call.Op.Driver)
	l.hasMarker, l.isInterrupted = true, true
	l.note = owner.NoteOf(marker.Record.Owner)
	l.note.HasLookup = true
	l.note.IsMixed = step.Attempt > 0 && (keepsNotes || step.Owner != "")
	return nil
}

// knowsKey reports whether the step would send a key that its earlier attempts sent, as far as their note
// tells. A function that has already asked for such a key is taken to send it.
func (r stepRunner) knowsKey(earlier *owner.Note, key string) bool {
	return len(earlier.Keys) == 0 || earlier.HasMoreKeys || slices.Contains(earlier.Keys, key) || r.call.steps.countAsked(earlier.Keys) > 0
}

// resendsWithoutLookup reports whether a step that began without a lookup may go on as an ordinary one.
func (l *stepLookup) resendsWithoutLookup() bool {
	return l.provider.Deduplicates && l.runner.run.Settings.RerunWindow > 0
}

// searchesAt reports whether an attempt at the given time, by the store's clock, has to search first.
func (l *stepLookup) searchesAt(now time.Time) bool {
	run := l.runner.run
	age, window := now.Sub(time.UnixMicro(run.Generation)), run.Settings.RerunWindow
	isDeduplicated := l.provider.Deduplicates && age < window
	// An old call searches even before its first request, so that the search can give up on the order, and
	// because the step's record may have expired.
	isFirst := !l.isInterrupted && age < min(cmp.Or(window, driver.RetainForever), interruptedStepRetention(run.Settings))
	return l.note.HasLookup && !l.startsOver && !isDeduplicated && !isFirst
}

// mustSearch reports whether the attempt has to ask the provider before it sends a request. It returns an
// error if the attempt may do neither. ctx is the context of the step's body.
func (l *stepLookup) mustSearch(ctx context.Context) (bool, error) {
	claim := stepClaim(ctx)
	// Another process made an attempt after this one read the step's history.
	if claim.Attempt != l.attempts+1 {
		l.isInterrupted, l.isVisible, l.startsOver = true, false, false
	}
	switch {
	// The run's claim can have the later time, if the store's clock went back or a simulation skipped ahead.
	case !l.searchesAt(claim.ClaimedAt) && !l.searchesAt(l.runner.run.ClaimedAt):
		return false, nil
	case !l.isVisible:
		return false, l.runner.cannotTell(l.name, stillArrivingText)
	}
	return true, nil
}

// checkSearchIsComplete returns an error if the search that just ran may have missed a request. Only a result
// that it found can be trusted then, because even a decline may rest on finding nothing.
func (l *stepLookup) checkSearchIsComplete() error {
	if l.note.IsMixed || l.runner.call.steps.mayHaveSentFormerKey(&l.note) {
		return l.runner.refuse(l.name, mixedText)
	}
	return nil
}

// checkSend returns an error if the attempt must not send its request after all. isLate means that the
// call's rerun window is over.
func (l *stepLookup) checkSend(ctx context.Context, isLate bool) error {
	switch {
	case ctx.Err() != nil || !time.Now().Before(l.deadline):
		return l.runner.cannotTell(l.name, "its time ran out")
	case isLate && !l.note.HasLookup:
		return l.runner.checkOwnWindow(ctx, l.name)
	}
	return nil
}

// checkOwnWindow keeps a late run from repeating a step whose key a provider may have forgotten. ctx is the
// context of the step's body.
func (r stepRunner) checkOwnWindow(ctx context.Context, name string) error {
	claim := stepClaim(ctx)
	if claim.Attempt > 1 && claim.ClaimedAt.Sub(time.UnixMicro(claim.Generation)) >= r.run.Settings.RerunWindow {
		return r.refuse(name, windowEndedText)
	}
	return nil
}

// marker returns the path of the step's marker; see [steprecord.MarkerName].
func (l *stepLookup) marker() stepPath {
	return stepPath{run: l.step.run, names: identity.JoinParts(steprecord.MarkerName(l.step.displayName()))}
}

func (l *stepLookup) needsMarker() bool {
	return l.note.HasLookup && !l.hasMarker && !l.hasOutcome && l.postponedBy == nil && (l.attempts == 0 || l.startsOver)
}

func (l *stepLookup) storeMarker(ctx context.Context) error {
	r := l.runner
	if stop := r.call.steps.stoppedBy(r.run); stop != nil || r.run.Ended() {
		return stop
	}
	r.call.steps.setNote(l.marker(), l.note)
	a, err := r.runOnRecord(ctx, l.marker(), r.failingBody(nil), engine.PolicyRelease, plainStep)
	if err == nil && !a.Recorded {
		return r.call.Error(&engine.Problem{Reason: engine.StoreFailed, Detail: fmt.Sprintf("could not record that step %q has a lookup", l.name)})
	}
	return err
}

// hasOpenLookup reports whether a step with a lookup may have taken effect without the run learning of it.
func (t *stepTracker) hasOpenLookup(run *engine.Run) bool {
	t.mu.Lock()
	isRunning := t.notes.lookups > 0
	t.mu.Unlock()
	return isRunning || t.isOpenLookup(stepPath{run: run})
}

// isOpenLookup is like [stepTracker.hasOpenLookup] for the step p, or a step inside it, after it returned.
func (t *stepTracker) isOpenLookup(p stepPath) bool {
	return slices.ContainsFunc(t.failuresIn(p), func(f *stepFailure) bool { return f.isOpenLookup })
}

// cannotTell returns the error for a step whose outcome a later run may still learn.
func (r stepRunner) cannotTell(step, because string) error {
	detail := fmt.Sprintf("cannot tell whether step %q took effect, because %s", step, because)
	return r.call.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Detail: detail})
}

// refuse is like [stepRunner.cannotTell] for a step that needs an operator. The run's later steps return the
// same error, and if the function fails, its outcome becomes unknown.
func (r stepRunner) refuse(step, because string) error {
	err := r.cannotTell(step, because)
	r.run.AwaitFinding()
	r.call.steps.stop(r.run, err)
	return err
}
