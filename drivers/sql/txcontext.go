package idemsql

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

// transaction is an open transaction, and the context that carries it.
type transaction struct {
	context.Context //nolint:containedctx // transaction implements context.Context

	tx      NativeTx
	pool    origin // stores on this pool can join
	on      *pool  // the pool on which the transaction began: the store's first or second pool
	begunBy *ownTx // nil: the application has begun it
	depth   int    // the number of open savepoints
	inRun   bool   // the context belongs to an ExactlyOnce function, and was not returned by Join
	guarded bool   // see [dialect.Guard]

	used   atomic.Bool // the application has the transaction
	marked atomic.Bool // see MarkUsed
	joined atomic.Bool // a nested call has joined it
	ended  atomic.Bool // the call that it belongs to has returned from the store

	scheduled atomic.Int64 // counts the calls of Schedule

	// busy is a semaphore that a call holds while it runs in the transaction. Only one can run at a time, because
	// otherwise the savepoint of one call could roll back the writes of another.
	busy chan struct{}
}

// openKey is the context key of the innermost open transaction. The engine hides the value of [driver.TransactionKey]
// from functions that must not use the transaction, but not the value of openKey.
type openKey struct{}

// Value implements [context.Context].
func (t *transaction) Value(key any) any {
	if key == (driver.TransactionKey{}) || key == (openKey{}) && !t.ended.Load() {
		return t
	}
	return t.Context.Value(key)
}

// MarkUsed implements [driver.WatchedTransaction].
func (t *transaction) MarkUsed() { t.marked.Store(true) }

// Used implements [driver.WatchedTransaction].
func (t *transaction) Used() bool { return t.used.Load() || t.excused() || t.scheduled.Load() > 0 }

// excused reports whether the function may be right although it has written nothing.
func (t *transaction) excused() bool { return t.marked.Load() || t.joined.Load() }

// wroteNothing reports whether the function has written nothing but calls of Schedule. byServer is what the database
// has said, if it can tell.
func (t *transaction) wroteNothing(byServer bool) bool {
	return !t.excused() && (byServer || !t.used.Load())
}

// transactionIn returns the transaction that ctx carries under the key, or nil.
func transactionIn(ctx context.Context, key any) *transaction {
	t, _ := ctx.Value(key).(*transaction)
	return t
}

func (t *transaction) into(ctx context.Context) context.Context {
	t.Context = ctx
	return t
}

// lock waits until no other call runs in the transaction.
func (t *transaction) lock(ctx context.Context) error {
	select {
	case t.busy <- struct{}{}:
		return nil
	default:
	}

	ctx, cancel := context.WithTimeoutCause(ctx, BusyWait, errTransactionBusy)
	defer cancel()
	select {
	case t.busy <- struct{}{}:
		return nil
	case <-ctx.Done():
	}
	if errors.Is(context.Cause(ctx), errTransactionBusy) {
		return errTransactionBusy
	}
	return ctx.Err()
}

var errTransactionBusy = fmt.Errorf("%w for %v: another call runs in the same transaction", driver.ErrBusy, BusyWait)

func (t *transaction) unlock() { <-t.busy }

// close prevents further calls in the transaction, because their claims could be committed without their outcomes. If
// the function has returned while one of its calls still runs, close waits for the end of that call.
func (t *transaction) close() error {
	if t.lock(context.Background()) != nil {
		return errors.New("the function has returned, but a call that it made in its transaction is still running: wait for all calls before you return")
	}
	return nil
}

// waitInside is how long a call inside a transaction waits for a connection. The transaction already holds one. If all
// connections are held by functions that need a second one, these functions wait for each other.
const waitInside = 10 * time.Second

var errNoSecond = errors.New("a call inside a transaction needs a second connection, but all connections of the pool are in use: " +
	"raise SetMaxOpenConns or pool_max_conns, or use WithSecondPool")

// limitWaitInside returns the context for waiting for a connection. Inside a transaction, it ends after waitInside.
func limitWaitInside(ctx context.Context) (context.Context, context.CancelFunc) {
	if transactionIn(ctx, openKey{}) == nil {
		return ctx, func() {}
	}
	return context.WithTimeoutCause(ctx, waitInside, errNoSecond)
}

// explainWaitInside replaces err with errNoSecond if the timeout set by limitWaitInside has expired.
func explainWaitInside(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errNoSecond) {
		return fmt.Errorf("%w for %v: %w", driver.ErrBusy, waitInside, errNoSecond)
	}
	return err
}
