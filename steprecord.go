package idem

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// recordKey returns the key of the step's record. It consists of the key of the run, the generation
// of that key and the path of the step.
func (p stepPath) recordKey() driver.Key {
	return driver.Key{
		Scope: identity.JoinScope(p.run.Key.Scope, ""), // the scopes of calls have no empty part, so they cannot collide with this one
		ID:    identity.Shorten(JoinKey(p.run.Key.ID, strconv.FormatInt(p.run.Generation, 10), p.path)),
	}
}

// finishedStepRetention returns the retention of a finished step. Its record must outlast the next run, which begins
// within StepRetention and may take up to MaxLease.
func finishedStepRetention(s *settings) time.Duration { return engine.Sum(engine.StepLife, s.MaxLease) }

// interruptedBookingRetention is how long the record of a step of [StepOn] is kept if a run may have committed it, and no
// run has finished it. A lease cannot be followed by [RetainForever].
const interruptedBookingRetention = 100 * 365 * 24 * time.Hour

// stepOwnerSuffix ends the owner of each step. Releases that let the record of an interrupted step expire did not add it.
// It names idem, so that the text of [WithOwner] does not end like that by chance.
const stepOwnerSuffix = " (idem.Step)"

// ownerWith returns the owner with the suffix, within the limit of the store.
func ownerWith(owner, suffix string) string {
	if room := driver.MaxOwner - len(suffix); len(owner) > room {
		owner = strings.ToValidUTF8(owner[:room], "")
	}
	return owner + suffix
}

// storeStep runs w as a call with the record of the step. With [engine.PolicyCache], it stores a
// failure of w too.
func storeStep(ctx context.Context, step stepPath, w work, policy engine.Policy) (a engine.Answer, err error) {
	run := step.run
	parent, c := callOf(run), w.common()
	if !c.op.caps.Guarantees.Has(AtLeastOnce) {
		return a, c.fail(ErrConfig, fmt.Errorf("steps need a driver that supports AtLeastOnce, and %s does not: use another driver", c.op.caps.Name))
	}
	s := *parent.settings
	s.Policy = policy
	s.FailOpen = false
	s.Reconcile = false
	s.observer = Observer{}
	s.WithoutCancel = false // a time limit inside the function also applies to its steps
	s.Retention = finishedStepRetention(&s)
	if c.books {
		s.Retention = interruptedBookingRetention // stepTask.Run sets the retention of the outcome
	}
	s.FailureRetention = 0
	s.Tombstone = 0
	s.Wait = 2 * s.LeaseTTL // the process of an earlier run may have died in the step, and its lease must expire first
	c.settings = &s
	c.former = parent.former
	c.parent = parent
	if c.typ, err = c.op.resultType(w.resultType(), &s); err != nil {
		return a, c.fail(ErrConfig, err)
	}

	key, name := step.recordKey(), step.name()
	of := &driver.StepOf{Key: run.Key, Generation: run.Generation, Name: identity.Shorten(name)}
	if policy == engine.PolicyCache {
		of.Name = identity.Shorten(name + " (failed)")
	}
	_, a, err = c.run(ctx, c.op.stepEngine, w, &engine.Call{
		Key: key, Fingerprint: run.Fingerprint, Owner: ownerWith(run.Owner, stepOwnerSuffix),
		Settings: &s.Settings, Task: stepTask{w, run, of.Name}, Step: of,
	})
	parent.steps.ended(&a)
	if e, ok := err.(*Error); ok && !a.Ran && errors.Is(e.Reason, ErrMismatch) { //nolint:errorlint // a wrapped error belongs to another call
		e.Err = errStepOfAnother
	}
	if !a.Ran && a.Record.Decision == driver.DecisionCompleted && a.Record.LifeLeft < engine.Sum(StepRetention, s.MaxLease) {
		c.retainStep(ctx, key, a.Record.Fence)
	}
	if !a.Ran && errors.Is(err, ErrUnreadable) && bytes.Equal(a.Record.Outcome, stepWithoutResult) {
		run.RefuseStep()
		return a, c.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, Detail: fmt.Sprintf(stepResultLost, of.Name)})
	}
	return a, err
}

// stepWithoutResult is the outcome of a finished step whose result cannot be stored. It never
// changes. It is no envelope, so that earlier versions return [ErrUnreadable] for it.
// [ErrResultOmitted] would tell their callers that the whole request is done.
var stepWithoutResult = []byte("step without result")

const stepResultLost = "the step %q has finished, but its result could not be stored: " +
	"finish the request by hand and call Operation.Resolve, or call Operation.Forget to run all steps again"

// errStepOfAnother is the cause of a step's [ErrMismatch]: a request with a different fingerprint
// has already finished the step. The error is not stored as the outcome of the key, so that a retry
// of the request that finished the step can still succeed.
var errStepOfAnother = errors.New("another request with this key has finished the step, and can still be repeated and finished")

// retainStep extends the retention of a finished step, so that its record is still there for the
// next run if the driver is not a [driver.StepKeeper]. It ignores errors, because the next run calls
// it again.
func (c *call) retainStep(ctx context.Context, key driver.Key, fence int64) {
	_, _ = engine.Resolve(ctx, c.op.driver, driver.ResolveParams{
		Key: key, Fence: fence, Action: driver.ResolveRetain, Retention: finishedStepRetention(c.settings), Format: engine.RecordFormat,
	})
}

// stepTask is the [engine.Task] of a step.
type stepTask struct {
	work

	outer *engine.Run
	name  string
}

// Run implements [engine.Task]. In the context of the step, [FromContext] returns the run that the
// step is part of.
func (s stepTask) Run(ctx context.Context) error {
	if c := s.common(); c.books {
		claim := engine.FromContext(ctx)
		if err := claim.Retain(finishedStepRetention(c.settings)); err != nil {
			return err
		}
		ctx = context.WithValue(ctx, stepClaimKey{}, claim)
	}
	return s.work.Run(engine.WithRun(ctx, s.outer))
}

// Judge implements [engine.Task]. The policy alone decides whether the failure of a step is stored.
func (stepTask) Judge(context.Context, error) engine.Verdict { return engine.DeclaredAnswer }

// Notify implements [engine.Task]. The observer of the call learns of a step that was not stored.
func (s stepTask) Notify(ctx context.Context, n engine.Notice) {
	if n.Kind != engine.NoticeNotRecorded {
		s.work.Notify(ctx, n)
		return
	}
	n.Fence = s.outer.Fence
	n.Attempt = s.outer.Attempt
	n.Err = fmt.Errorf("the step %q is not stored, so another run of the function cannot replay it: %w", s.name, n.Err)
	s.outer.Task.Notify(ctx, n)
}

var errStepTooLarge = errors.New("its result is too large for WithMaxResultSize or for the store: return less, for example an ID")

// Encode implements [engine.Task]. If the result cannot be stored, it reports that and returns
// stepWithoutResult.
func (s stepTask) Encode(key driver.Key, failure error, short bool) []byte {
	if failure != nil {
		return s.work.Encode(key, failure, short)
	}
	if short { // the step may have returned, so its result must not be read
		return s.withoutResult(errStepTooLarge)
	}

	c := s.common()
	stored, whole, err := c.op.format.Result(key, c.settings.codec, c.typ, s.result())
	if !whole {
		return s.withoutResult(cmp.Or(err, errStepTooLarge))
	}
	callOf(s.outer).reportLoss(key, c.typ, s.result(), stored)
	return stored
}

func (s stepTask) withoutResult(why error) []byte {
	s.Notify(s.outer, engine.Notice{Kind: engine.NoticeNotRecorded, Err: why})
	return stepWithoutResult
}
