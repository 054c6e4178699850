package engine

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
)

var (
	errUnseenCommit = errors.New("the context carries a transaction that the program has begun, so idem cannot see its commit: " +
		"call AfterCommit when that transaction has ended, with the context that it began with")
	errRolledBack = errors.New("the transaction of the context was not committed")
)

// commitHooks are the functions that wait for the commit of one run of an ExactlyOnce function. A nested run has its own, so
// that the rollback of its savepoint drops no others.
type commitHooks struct {
	outer  *commitHooks // of the run whose transaction this one has joined; nil: none
	unseen bool         // the transaction belongs to the program

	mu      sync.Mutex
	waiting []func()
	late    func(func()) error // takes the functions that arrive after the run has ended; nil: it has not ended
}

// newCommitHooks returns the list for a run. caller is the context of its call.
func newCommitHooks(caller context.Context, joined bool) *commitHooks {
	if !joined {
		return new(commitHooks)
	}
	outer := commitHooksOf(caller)
	return &commitHooks{outer: outer, unseen: outer == nil || outer.unseen}
}

// commitHooksOf returns the list for the innermost transaction of ctx, or nil if that is not the transaction of a run.
func commitHooksOf(ctx context.Context) *commitHooks {
	run := FromContext(ctx)
	if run == nil || run.after == nil {
		return nil
	}
	tx := transactionOf(ctx)
	if !reflect.ValueOf(tx).Comparable() || tx != transactionOf(run) {
		return nil
	}
	return run.after
}

func (l *commitHooks) add(f func()) error {
	l.mu.Lock()
	late := l.late
	if late == nil {
		l.waiting = append(l.waiting, f)
	}
	l.mu.Unlock()

	if late != nil {
		return late(f)
	}
	return nil
}

// end passes the waiting functions, and all later ones, to take. l may be nil.
func (l *commitHooks) end(take func(func()) error) {
	if l == nil {
		return
	}
	l.mu.Lock()
	waiting := l.waiting
	l.waiting, l.late = nil, take
	l.mu.Unlock()

	for _, f := range waiting {
		_ = take(f) // it fails if the transaction was rolled back
	}
}

// keep runs the functions, because their run has succeeded. Those of a joined run wait for the run around it.
func (l *commitHooks) keep() {
	if l != nil && l.outer != nil {
		l.end(l.outer.add)
		return
	}
	l.end(func(f func()) error {
		f()
		return nil
	})
}

// drop drops the functions, because their run was rolled back.
func (l *commitHooks) drop() { l.end(func(func()) error { return errRolledBack }) }

func (l *commitHooks) isEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiting) == 0
}

// AfterCommit calls f when the transaction of ctx has been committed, or at once if ctx has none. The context of f has the
// values of ctx, but no transaction and no deadline. AfterCommit returns an error if f will not be called because the
// commit cannot be seen, or because the transaction was rolled back already.
func AfterCommit(ctx context.Context, f func(context.Context)) error {
	after := context.WithoutCancel(ctx)
	if !inTransaction(ctx) {
		f(after)
		return nil
	}

	l := commitHooksOf(ctx)
	if l == nil || l.unseen {
		return errUnseenCommit
	}
	return l.add(func() {
		defer reportPanic(after)
		f(driver.HideTransactions(after))
	})
}

// reportPanic recovers from the panic of a function that has waited for a commit. The call has succeeded all the same.
func reportPanic(ctx context.Context) {
	if value := recover(); value != nil {
		err := fmt.Errorf("a function of AfterCommit has panicked: %v\n%s", value, debug.Stack())
		FromContext(ctx).Task.Notify(ctx, Notice{Kind: NoticeTransaction, Err: err})
	}
}

// AfterAnyCommit calls f after the commit of the innermost transaction of ctx whose commit can be seen, or at once if ctx
// has no transaction. It does not call f if there is no such transaction.
func AfterAnyCommit(ctx context.Context, f func()) {
	if !inTransaction(ctx) {
		f()
		return
	}
	for run := FromContext(ctx); run != nil; run = FromContext(run.Parent) {
		if run.after != nil && !run.after.unseen {
			_ = run.after.add(f) // it fails if the transaction was rolled back
			return
		}
	}
}

// endCommitHooks handles the functions of a transaction that has ended with an error. If it may have been committed, for
// example because the caller has left during the commit, the engine finds that out in the background, for up to
// outcomeOutage.
func (e *Engine) endCommitHooks(ctx context.Context, task Task, claim driver.ClaimParams, t *transaction) {
	after, lost := t.after, t.err
	mayBeCommitted := t.ran && t.failure == nil && !t.joined && errors.Is(lost, driver.ErrUnknown) && !errors.Is(lost, errNotCommitted)
	if !mayBeCommitted || after.isEmpty() {
		after.drop()
		return
	}

	ctx = context.WithoutCancel(ctx)
	var own bool // the record has the outcome of this run
	ask := func(ctx context.Context) error {
		res, err := request.Send(ctx, nil, request.InTransaction, e.askCommit, claim, nil)
		if errors.Is(err, errNotCommitted) {
			return nil
		}
		own = err == nil && res.Claim.Own && res.Claim.Decision == driver.DecisionCompleted
		return err
	}
	e.background.repeat(ctx, claim.Lease, time.Now().Add(outcomeOutage), ask, func(err error) {
		if own {
			after.keep()
			return
		}

		after.drop()
		if err != nil {
			err = fmt.Errorf("it is not known whether the transaction was committed, so its functions of AfterCommit do not run: %w", err)
			task.Notify(ctx, Notice{Kind: NoticeNotRecorded, Err: err})
		}
	})
}
