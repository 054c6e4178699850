package programs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem"
)

// play runs the program, and returns a description of the rule that it broke, or "". The WaitGroup
// tracks goroutines that keep running after their process has died.
func (p program) play(ctx context.Context, s *store, seed uint64, id string, lease time.Duration, left *sync.WaitGroup) (violation string, err error) {
	w, err := newWorld(s, p, seed, id, lease)
	if err != nil {
		return "", err
	}
	var threads sync.WaitGroup
	for _, actions := range p.threads {
		threads.Go(func() {
			for _, a := range actions {
				w.act(ctx, a, left)
			}
		})
	}
	threads.Wait()
	return w.checkRules(ctx)
}

// checkRules returns the gravest violation of a program that has ended. It also checks one that has
// run out of time, so it can return both a violation and an error.
func (w *world) checkRules(ctx context.Context) (violation string, err error) {
	outOfTime := ctx.Err()
	followUpViolation, followUpErr := w.checkFollowUps(ctx)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), programTime)
	defer cancel()
	committed, err := w.committed(ctx)
	if err != nil {
		return followUpViolation, err
	}
	return gravest(followUpViolation, w.violation(w.settings, committed)), cmp.Or(outOfTime, followUpErr)
}

// act performs an action of a thread. It returns when the action has ended or its process has died.
func (w *world) act(ctx context.Context, a action, left *sync.WaitGroup) {
	p := w.process(a.process)
	ended := make(chan struct{})
	left.Go(func() {
		defer close(ended)
		defer func() { _ = recover() }()
		f := frame{world: w, process: p}
		switch a.do { //nolint:exhaustive // the other actions belong to functions
		case call:
			_ = f.call(ctx, a)
		case commit, rollback:
			f.transaction(ctx, a)
		case notRun:
			f.operate(ctx, a)
		case forget:
			s := subject{a.operation, strconv.Itoa(a.key)}
			w.excused(s, true)
			w.forgets(s)
			o := w.settings[a.operation]
			_ = p.operations[a.operation].Forget(ctx, o.keyIn(p, s), o.keyOptions()...)
		case pause:
			time.Sleep(w.lease + soon)
		}
	})
	select {
	case <-ended:
	case <-p.died:
	}
}

// frame holds what an action needs: its process, and the transaction that it belongs to.
type frame struct {
	*world

	process *process
	within  *transaction // the enclosing transaction; nil: there is none
	callers bool         // the transaction was begun by a caller, and not by idem
	inScope bool         // a call around the action has a scope
}

// transaction collects the results that callers got inside a transaction. They are valid only if
// the transaction commits.
type transaction struct{ told []string }

func (f frame) tell(ids ...string) {
	switch {
	case f.process.dead():
	case f.within != nil:
		f.within.told = append(f.within.told, ids...)
	default:
		f.ledger.tell(ids...)
	}
}

// mayRepeat reports whether the effect of an operation may happen again after a failure.
func (f frame) mayRepeat(operation int) bool {
	o := f.settings[operation]
	return o.guarantee == idem.AtLeastOnce && !o.holds && !o.enlists
}

// call calls an operation, and records what the caller gets.
func (f frame) call(ctx context.Context, a action) error {
	s, o := subject{a.operation, strconv.Itoa(a.key)}, f.settings[a.operation]
	if f.mayRepeat(a.operation) {
		defer f.process.begins(s)()
	}
	inner, ran := frame{world: f.world, process: f.process, callers: f.callers, inScope: f.inScope || o.has(scoped)}, false
	res, err := idem.Result[string]{}, errGone
	defer func() { f.returned(a, o, inner.within, ran, res, err) }() // also after a panic
	opts := append(o.callOptions(a.request, f.inScope), idem.On(f.process.operations[a.operation]))
	if c, meetsCrowd := f.drawCrowd(); meetsCrowd && o.sheds {
		var leave func()
		ctx, leave = c.meet(ctx, f.process.operations[a.operation])
		defer leave()
	}
	ctx, cancel := a.limited(ctx)
	defer cancel()
	calledAt := time.Now()
	var funcErr error
	res, err = idem.ExecuteResult(ctx, o.keyIn(f.process, s), func(ctx context.Context) (string, error) {
		if ran = true; o.guarantee == idem.ExactlyOnce {
			inner.within = new(transaction)
		}
		if run, _ := idem.FromContext(ctx); run.Fence() == 0 {
			f.excused(s, true) // it runs without protection
		}
		id := f.begin(s, &a, calledAt)
		for _, b := range a.body {
			funcErr = inner.do(ctx, b, s, id)
			if funcErr != nil {
				return "", funcErr
			}
		}
		return id, nil
	}, opts...)

	joined := f.within != nil // such a call ignores the policy
	if o.storesDeclines && !joined && o.isFinalDecline(err, funcErr) {
		f.toldDecline(s)
	}
	return err
}

// returned records how a call has ended: the result that the caller got, and which effects and
// steps may happen again.
func (f frame) returned(a action, o operation, within *transaction, ran bool, res idem.Result[string], err error) {
	s := subject{a.operation, strconv.Itoa(a.key)}
	if o.guarantee != idem.ExactlyOnce {
		f.within = nil // the call's result is valid even if the surrounding transaction is rolled back
	}
	if err == nil {
		f.answered(res.Value, a.request)
		f.tell(res.Value)
		if ran && within != nil {
			f.tell(within.told...)
		}
	}
	if o.short && (err == nil || res.Recorded) {
		f.stepsAnew(s) // the steps run again when the outcome has expired
	}
	if ran && f.mayRepeat(a.operation) && (err != nil || !res.Recorded) {
		f.excused(s, false)
	}
}

// limited returns the context of an action, with its time limit.
func (a action) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if a.limit == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, a.limit)
}

// transaction calls operations inside a transaction of the caller.
func (f frame) transaction(ctx context.Context, a action) {
	inner := frame{world: f.world, process: f.process, within: new(transaction), callers: true}
	committed := f.db.transact(ctx, func(ctx context.Context) bool {
		for _, b := range a.body {
			if err := inner.call(ctx, b); err != nil {
				return false
			}
		}
		return a.do == commit
	})
	if committed {
		f.tell(inner.within.told...)
	}
}

// operate does what an operator does: if the outcome of the key is unknown, it records what has
// really happened.
func (f frame) operate(ctx context.Context, a action) {
	op, s := f.process.operations[a.operation], subject{a.operation, strconv.Itoa(a.key)}
	o := f.settings[a.operation]
	key := o.keyIn(f.process, s)
	rec, ok, err := op.Inspect(ctx, key, o.keyOptions()...)
	if err != nil || !ok || rec.State.String() != "Uncertain" {
		return
	}
	if outcome, err := f.truth(ctx, s); err == nil {
		if o.short {
			f.stepsAnew(s)
		}
		_ = op.Resolve(ctx, key, outcome, append(o.keyOptions(), idem.IfUnchanged(rec))...)
	}
}

var (
	errDeclined error = &declinedError{Reason: "declined"}
	errTimeout        = fmt.Errorf("no answer: %w", context.DeadlineExceeded)
	errGone           = errors.New("the call has not returned")
)

// do performs an action of a function. s is the key, and id the run.
func (f frame) do(ctx context.Context, a action, s subject, id string) error {
	switch a.do { //nolint:exhaustive // the other actions belong to threads
	case call:
		if a.hidden && f.mayHide() {
			defer func() { _ = recover() }()
			_ = f.call(ctx, a)
			return nil
		}
		return f.call(ctx, a)
	case panics:
		panic("panic")
	case exit:
		runtime.Goexit()
	case effect:
		if f.settings[s.operation].enlists {
			return f.enlistedEffect(ctx, id)
		}
		return f.effect(ctx, id)
	case step:
		if f.settings[s.operation].enlists { // it would be refused, and the function would never get to its effect
			return nil
		}
		return f.step(ctx, a, s, id)
	case noEffect:
		if !f.hadEffect(id) {
			f.use(ctx, a.do, s)
		}
		return errTimeout
	case doNotRecord:
		if o := f.settings[s.operation]; o.guarantee == idem.AtLeastOnce && !o.enlists {
			f.excused(s, false) // also under PolicyHold
		}
		f.use(ctx, a.do, s)
	case later, afterCommit:
		if f.settings[s.operation].enlists { // these are refused outside the transaction; see enlistedEffect
			return nil
		}
		return f.follow(ctx, a.do)
	case retain, identify:
		f.use(ctx, a.do, s)
	case fail:
		return errDeclined
	case timeout:
		return errTimeout
	case die:
		for _, s := range f.process.die() {
			f.excused(s, false)
		}
		for i := range f.processes {
			if f.world.process(i) == f.process {
				return errors.Join(errTimeout, f.start(i))
			}
		}
		return errTimeout
	case outlive:
		f.outlive(ctx, s)
	case hide:
		if f.inTransaction(ctx) && f.mayHide() {
			f.db.spoil(ctx, f.id)
		}
	}
	return nil
}

// mayHide reports whether a function may continue after an error. If the function continues in a
// caller's transaction, the database may autocommit the later statements; see
// docs/how-to/use-transactions.md#use-idems-transaction. PostgreSQL and MongoDB do not.
func (f frame) mayHide() bool {
	return !f.callers || f.name == "postgres" || strings.HasPrefix(f.name, "mongo")
}

func (f frame) inTransaction(ctx context.Context) bool { return f.db != nil && f.db.inTransaction(ctx) }

// effect writes the effect of a run to the transaction in ctx, or to the ledger if ctx has no
// transaction.
func (f frame) effect(ctx context.Context, id string) error {
	if f.inTransaction(ctx) {
		if err := f.db.write(ctx, f.id, id); err != nil {
			return fmt.Errorf("writing the effect: %w", err)
		}
		f.promise(id)
		return nil
	}
	return f.happens(id, func() error {
		if f.process.dead() {
			return errInjected
		}
		return ctx.Err()
	})
}

// enlistedEffect commits the effect of a run, together with a job, in a transaction of the
// function's own. It ignores the end of the function's context and retries after any error, even a
// failed commit, so that only Enlist can prevent a second effect.
func (f frame) enlistedEffect(ctx context.Context, id string) (err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), programTime)
	defer cancel()
	for range 2 {
		err = f.db.(enlistingDatabase).enlist(ctx, func(ctx context.Context) error {
			if f.process.dead() {
				return errInjected
			}
			if err := f.effect(ctx, id); err != nil {
				return err
			}
			return f.follow(ctx, later)
		})
		if err == nil {
			break
		}
	}
	return err
}

func (f frame) step(ctx context.Context, a action, s subject, id string) error {
	ran := false
	_, err := idem.Step(ctx, "step", func(ctx context.Context) (int, error) {
		ran = true
		for _, b := range a.body {
			if err := f.do(ctx, b, s, id); err != nil {
				return 0, err
			}
		}
		return 1, nil
	})
	if ran && err == nil && !f.process.dead() && f.settings[s.operation].guarantee != idem.ExactlyOnce {
		f.stepFinished(s)
	}
	return err
}

// outlive lets the function continue until its lease has expired, unless its context is cancelled.
func (f frame) outlive(ctx context.Context, s subject) {
	if f.settings[s.operation].guarantee == idem.ExactlyOnce || f.drivers[0].Capabilities().Ephemeral {
		return // there is no lease that could expire
	}
	if f.mayRepeat(s.operation) {
		f.excused(s, false)
	}
	f.process.deaf.Add(1)
	defer f.process.deaf.Add(-1)
	select {
	case <-ctx.Done():
	case <-time.After(2*f.lease + 2*f.patience()):
	}
}
