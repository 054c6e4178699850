package idem

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/identity"
)

// StepRetention is the minimum time for which a key without an outcome is kept after its last run,
// together with its finished steps: 24 hours.
const StepRetention = engine.StepRetention

// Step runs fn as a named step of an operation's function, stores its value, and returns it. If the
// function runs again for the same key, for example after a crash, Step returns the stored value
// and does not run fn. Use steps if a function has several effects, for example if it charges a
// card and then sends a receipt.
//
// ctx is the context that the function was given, or one derived from it. The name must be unique
// within the function, or within the surrounding step: if a step with this name is running or has
// succeeded in this run, Step returns [ErrConfig]. Steps with different names may run in parallel.
//
// If fn fails, Step returns its error and stores nothing, so the step can be tried again in the
// same run. The next run repeats a step if the process died after fn had its effect and before its
// value was stored. Under ExactlyOnce, Step only calls fn, because the transaction rolls back all
// steps together.
//
// If the value is too large or cannot be encoded, Step returns it and reports [NoticeNotRecorded].
// In a later run, Step then returns [ErrOutcomeUnknown] and does not run fn.
//
// A finished step is kept for as long as its key can run again. When the key has expired or was
// forgotten, the next run repeats all steps. If the store cannot tell whether a step has finished
// (see [driver.StepKeeper]), Step returns [ErrOutcomeUnknown] and does not run fn.
func Step[T any](ctx context.Context, name string, fn func(context.Context) (T, error)) (T, error) {
	t := task[T]{fn: fn}
	err := runStep(ctx, name, &t)
	return t.value, err
}

// stepPath identifies a step.
type stepPath struct {
	run  *engine.Run // the run that the step is part of
	path string      // the names of the surrounding steps and of the step itself
}

type stepKey struct{}

// steps are the steps of a call that are running or have succeeded.
type steps struct {
	mu    sync.Mutex
	known map[stepPath]bool
}

// add adds a step. It returns false if the step is running or has succeeded already.
func (s *steps) add(p stepPath) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known[p] {
		return false
	}
	if s.known == nil {
		s.known = map[stepPath]bool{}
	}
	s.known[p] = true
	return true
}

// remove removes a step that has failed, and the steps inside it, so that they can be tried again.
func (s *steps) remove(p stepPath) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for known := range s.known {
		if known.run == p.run && strings.HasPrefix(known.path, p.path) {
			delete(s.known, known)
		}
	}
}

// runStep runs w as a step of the run in ctx.
func runStep(ctx context.Context, name string, w work) (err error) {
	run := engine.FromContext(ctx)
	if run == nil {
		return configError("", "Step(%q) is called outside a run: call it in the function that Execute runs, and pass the context of that function", name)
	}
	parent, c := (&Attempt{run}).call(), w.common()
	c.op, c.key = parent.op, parent.key
	step := stepPath{run: run}
	if outer, _ := ctx.Value(stepKey{}).(stepPath); outer.run == run {
		step.path = outer.path
	}
	step.path = identity.AppendPart(step.path, name)
	switch {
	case identity.Blank(name):
		return c.fail(ErrConfig, errors.New("the name of a step is blank: say what the step does, for example \"charge\""))
	case !w.callable():
		return c.fail(ErrConfig, fmt.Errorf("the function of the step %q must not be nil", name))
	case run.Ended():
		return c.fail(ErrLeaseLost, fmt.Errorf("the step %q is called after the function of the operation has returned", name))
	case !parent.steps.add(step):
		return c.fail(ErrConfig, fmt.Errorf("the step %q runs twice in this run: give each its own name", name))
	}
	finished := false
	end := run.BeginStep()
	defer func() {
		end(finished) // runs even after a panic, which the function may recover
		if !finished {
			parent.steps.remove(step)
		}
	}()
	ctx = context.WithValue(ctx, stepKey{}, step)
	if parent.op.guarantee == ExactlyOnce || run.Fence == 0 { // 0: the function runs without protection, see WithFailOpen
		err = w.Run(ctx)
	} else {
		err = storeStep(ctx, run, parent, w, step.path)
	}
	finished = err == nil
	return err
}

// storeStep runs w as a call with its own record. The key of that record consists of the key of the
// run, the generation of that key and the path of the step.
func storeStep(ctx context.Context, run *engine.Run, parent *call, w work, path string) (err error) {
	c := w.common()
	if !c.op.caps.Guarantees.Has(AtLeastOnce) {
		return c.fail(ErrConfig, fmt.Errorf("steps need a driver that supports AtLeastOnce, and %s does not: use another driver", c.op.caps.Name))
	}
	s := *parent.settings
	s.Policy = engine.PolicyRelease
	s.FailOpen = false
	s.Reconcile = false
	s.observer = Observer{}
	s.WithoutCancel = false // a time limit inside the function also applies to its steps
	// The record must outlast the next run, which begins within StepRetention and may take up to
	// MaxLease.
	s.Retention = engine.Sum(engine.StepLife, s.MaxLease)
	s.FailureRetention = 0
	s.Tombstone = 0
	s.Wait = 2 * s.LeaseTTL // the process of an earlier run may have died in the step, and its lease must expire first
	c.settings = &s
	c.former = parent.former
	if c.typ, err = c.op.resultType(w.resultType(), &s); err != nil {
		return c.fail(ErrConfig, err)
	}
	key := driver.Key{
		Scope: identity.JoinScope(run.Key.Scope, ""), // the scopes of calls have no empty part, so they cannot collide with this one
		ID:    identity.Shorten(JoinKey(run.Key.ID, strconv.FormatInt(run.Generation, 10), path)),
	}
	names, _ := identity.SplitParts(path)
	of := &driver.StepOf{Key: run.Key, Generation: run.Generation, Name: identity.Shorten(strings.Join(names, " / "))}
	_, a, err := c.run(ctx, c.op.stepEngine, w, &engine.Call{
		Key: key, Fingerprint: run.Fingerprint, Owner: run.Owner, Settings: &s.Settings, Task: stepTask{w, run, of.Name}, Step: of,
	})
	if e, ok := err.(*Error); ok && !a.Ran && errors.Is(e.Reason, ErrMismatch) { //nolint:errorlint // a wrapped error belongs to another call
		e.Err = errStepOfAnother
	}
	if !a.Ran && a.Record.Decision == driver.DecisionCompleted && a.Record.LifeLeft < engine.Sum(StepRetention, s.MaxLease) {
		c.retainStep(ctx, key, a.Record.Fence)
	}
	if !a.Ran && errors.Is(err, ErrUnreadable) && bytes.Equal(a.Record.Outcome, stepWithoutResult) {
		run.RefuseStep()
		return c.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Final: true, Detail: fmt.Sprintf(stepResultLost, of.Name)})
	}
	return err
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
	if r, ok := driver.As[driver.Resolver](c.op.driver); ok {
		_, _ = r.Resolve(ctx, driver.ResolveParams{
			Key: key, Fence: fence, Action: driver.ResolveRetain, Retention: c.settings.Retention, Format: engine.RecordFormat,
		})
	}
}

// stepTask is the [engine.Task] of a step.
type stepTask struct {
	work

	outer *engine.Run
	name  string
}

// Run implements [engine.Task]. In the context of the step, [FromContext] returns the run that the
// step is part of.
func (s stepTask) Run(ctx context.Context) error { return s.work.Run(engine.WithRun(ctx, s.outer)) }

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
// stepWithoutResult. The failure of a step is never stored.
func (s stepTask) Encode(key driver.Key, _ error, short bool) []byte {
	c := s.common()
	stored, whole, err := c.op.format.Result(key, c.settings.codec, c.typ, s.result())
	if whole && !short {
		(&Attempt{s.outer}).call().reportLoss(key, c.typ, s.result(), stored)
		return stored
	}
	s.Notify(s.outer, engine.Notice{Kind: engine.NoticeNotRecorded, Err: cmp.Or(err, errStepTooLarge)})
	return stepWithoutResult
}
