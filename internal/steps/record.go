package steps

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// recordKey returns the key of the step's record. It consists of the key of the run, the generation
// of that key and the path of the step.
func (p Path) recordKey() driver.Key {
	return driver.Key{
		Scope: identity.JoinScope(p.Run.Key.Scope, ""), // the scopes of calls have no empty part, so they cannot collide with this one
		ID:    identity.Shorten(identity.JoinParts(p.Run.Key.ID, strconv.FormatInt(p.Run.Generation, 10), p.Names)),
	}
}

// finishedRetention returns the retention of a finished step. Its record must outlast the next run, which begins
// within StepRetention and may take up to MaxLease.
func finishedRetention(s *engine.Settings) time.Duration {
	return engine.Sum(engine.StepLife, s.MaxLease)
}

// interruptedTxRetention is how long the record of a step in a transaction is kept if a run may have committed it, and no run has
// finished it. It is a century, because the retention after an expired lease cannot be [driver.RetainForever].
const interruptedTxRetention = 100 * 365 * 24 * time.Hour

// ownerSuffix is appended to the owner of each step. Its absence identifies the records of earlier releases, which let the
// record of an interrupted step expire. It contains "idem", so that the text of idem.WithOwner does not match it by chance.
const ownerSuffix = " (idem.Step)"

// noResultMarker is the outcome of a finished step whose result cannot be stored. Its bytes must never change. It is not a valid
// envelope, so earlier versions return ErrUnreadable for it. ErrResultOmitted would tell their callers that the whole request
// is done.
var noResultMarker = []byte("step without result")

const resultLostMsgFormat = "step %q finished, but its result could not be stored; " +
	"finish the request manually and call Operation.Resolve (after Operation.Forget, a retry would repeat every step)"

// execute runs body as a call with the record of the step. With [engine.PolicyCache], it stores a failure of body too.
func (r Runner) execute(ctx context.Context, step Path, body Body, policy engine.Policy, kind Kind) (Answer, error) {
	if !r.Caps.Guarantees.Has(driver.AtLeastOnce) {
		return Answer{}, r.fail(engine.Misuse,
			fmt.Errorf("steps require AtLeastOnce, which the %s driver does not support", r.Caps.Name))
	}
	run := r.Run
	s := *run.Settings
	s.Policy = policy
	s.FailOpen = false
	s.Reconcile = false
	s.WithoutCancel = false // a time limit inside the function also applies to its steps
	s.Retention = finishedRetention(&s)
	if kind == Transactional {
		s.Retention = interruptedTxRetention // task.Run sets the retention of the outcome
	}
	s.FailureRetention = 0
	s.Tombstone = 0
	s.Wait = 2 * s.LeaseTTL // the process of an earlier run may have died in the step, and its lease must expire first

	key, name := step.recordKey(), step.displayName()
	of := &driver.StepOf{Key: run.Key, Generation: run.Generation, Name: identity.Shorten(name)}
	if policy == engine.PolicyCache {
		of.Name = identity.Shorten(name + " (failed)")
	}
	a, err := body.Execute(ctx, engine.Call{
		Key: key, Fingerprint: run.Fingerprint, Owner: identity.OwnerWithSuffix(run.Owner, ownerSuffix),
		Task: task{body, run, of.Name, kind}, Step: of,
	}, s)
	r.Tracker.updateLastLegacyStepAt(&a.Record)
	if a.Ran || a.Record.Decision != driver.DecisionCompleted {
		return a, err
	}
	if a.Record.LifeLeft < engine.Sum(engine.StepRetention, s.MaxLease) {
		// Keep the record for the next run, in case the driver is not a [driver.StepKeeper]. After an error, that run tries again.
		_, _ = engine.Resolve(ctx, r.Driver, driver.ResolveParams{
			Key: key, Fence: a.Record.Fence, Action: driver.ResolveRetain, Retention: finishedRetention(&s), Format: engine.RecordFormat,
		})
	}
	if a.IsUnreadable && bytes.Equal(a.Record.Outcome, noResultMarker) {
		run.RefuseStep()
		return a, r.Function.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, Detail: fmt.Sprintf(resultLostMsgFormat, of.Name)})
	}
	return a, err
}

// task is the [engine.Task] of a step.
type task struct {
	Body

	parentRun *engine.Run
	name      string
	kind      Kind
}

// Run implements [engine.Task]. In the context of the step, [engine.FromContext] returns the run that the
// step is part of.
func (t task) Run(ctx context.Context) error {
	if t.kind == Transactional {
		claim := engine.FromContext(ctx)
		if err := claim.Retain(finishedRetention(claim.Settings)); err != nil {
			return err
		}
		ctx = context.WithValue(ctx, claimCtxKey{}, claim)
	}
	return t.Body.Run(engine.WithRun(ctx, t.parentRun))
}

// Judge implements [engine.Task]. The policy alone decides whether the failure of a step is stored.
func (task) Judge(context.Context, error) engine.Verdict { return engine.DeclaredPermanent }

// Notify implements [engine.Task]. If a step was not stored, it notifies the observer of the surrounding call.
func (t task) Notify(ctx context.Context, n engine.Notice) {
	if n.Kind != engine.NoticeNotRecorded {
		t.Body.Notify(ctx, n)
		return
	}
	n.Fence = t.parentRun.Fence
	n.Attempt = t.parentRun.Attempt
	n.Err = fmt.Errorf("step %q was not stored, so a later run cannot replay it: %w", t.name, n.Err)
	t.parentRun.Task.Notify(ctx, n)
}

var errTooLarge = errors.New("the step's result exceeds WithMaxResultSize or the store's limit; return something smaller, such as an ID")

// Encode implements [engine.Task]. If the result cannot be stored, it reports that and returns noResultMarker.
func (t task) Encode(key driver.Key, failure error, short bool) []byte {
	if failure != nil {
		return t.Body.Encode(key, failure, short)
	}
	var err error
	if !short { // otherwise the step may have returned, so its result must not be read
		var stored []byte
		if stored, err = t.EncodeResult(key); stored != nil {
			return stored
		}
	}
	t.Notify(t.parentRun, engine.Notice{Kind: engine.NoticeNotRecorded, Err: cmp.Or(err, errTooLarge)})
	return noResultMarker
}
