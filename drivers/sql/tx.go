package idemsql

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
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
	guarded bool   // see [commitGuard]

	used   atomic.Bool // the application has the transaction
	marked atomic.Bool // see MarkUsed
	joined atomic.Bool // a nested call has joined it
	ended  atomic.Bool // the call that it belongs to has returned from the store

	scheduled atomic.Int64 // counts the calls of Schedule

	// turn is a semaphore that a call holds while it runs in the transaction. Only one can run at a time, because
	// otherwise the savepoint of one call could roll back the writes of another.
	turn chan struct{}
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

// Tx returns the transaction that ctx carries. An ExactlyOnce function must write its effect in this transaction. It
// must not commit it or roll it back, and must not use it concurrently. If ctx was returned by [Store.Join], Tx returns
// the transaction that was passed to Join. If ctx carries several transactions, Tx returns the innermost.
//
// Tx returns false in the functions of AtLeastOnce and AtMostOnce operations, even if they were called inside an
// ExactlyOnce function. Their outcome is stored even if that transaction is rolled back, so they must not write in
// it. It also returns false on a store of package idempgx, which has its own function Tx.
func Tx(ctx context.Context) (*sqlx.Tx, bool) {
	t := transactionIn(ctx, driver.TransactionKey{})
	if t == nil {
		return nil, false
	}
	standard, ok := t.tx.(sqlconn.StandardTx)
	if ok {
		t.used.Store(true)
	}
	return standard.Tx, ok
}

// errNoTransaction is a mistake in the program, so it is never stored as an outcome.
var errNoTransaction error = misuse("idemsql: the context carries no transaction: " +
	"use InTx with an ExactlyOnce operation on a store of this package")

type misuse string

func (m misuse) Error() string { return string(m) }

// Is makes errors.Is return true for [driver.ErrInvalid].
func (m misuse) Is(target error) bool { return target == driver.ErrInvalid }

// InTx returns a function that can be passed to idem.Execute. That function calls fn with the transaction in its
// context (see [Tx]), and returns an error if there is none.
func InTx[T any](fn func(ctx context.Context, tx *sqlx.Tx) (T, error)) func(context.Context) (T, error) {
	return func(ctx context.Context) (T, error) {
		tx, ok := Tx(ctx)
		if !ok {
			var zero T
			return zero, errNoTransaction
		}
		return fn(ctx, tx)
	}
}

// Join returns a context in which ExactlyOnce operations use a transaction that the caller has begun. Their claims,
// effects and outcomes are committed or rolled back with that transaction, which the caller must end. Calls are not
// retried after a conflict, because only the caller can begin the transaction again.
//
// The transaction must have been begun on the store's pool. Join has an effect on all stores that use this pool.
// Other stores begin their own transactions. Join panics if tx is nil.
//
// On MySQL and MariaDB, a claim changes what LAST_INSERT_ID() returns in the transaction.
//
// On SQLite, open the pool with _txlock=immediate (see [SQLiteDSN]). Otherwise, a transaction that reads before it
// writes fails if another one has written in between.
func (s *Store) Join(ctx context.Context, tx *sqlx.Tx) context.Context {
	if tx == nil || tx.Tx == nil {
		panic("idemsql: Join: the transaction must not be nil")
	}
	return s.JoinNative(ctx, sqlconn.StandardTx{Tx: tx})
}

// enter waits until no other call runs in the transaction.
func (t *transaction) enter(ctx context.Context) error {
	select {
	case t.turn <- struct{}{}:
		return nil
	default:
	}

	ctx, cancel := context.WithTimeoutCause(ctx, BusyWait, errInTurn)
	defer cancel()
	select {
	case t.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
	}
	if errors.Is(context.Cause(ctx), errInTurn) {
		return errInTurn
	}
	return ctx.Err()
}

var errInTurn = fmt.Errorf("%w for %v: another call runs in the same transaction", driver.ErrBusy, BusyWait)

func (t *transaction) leave() { <-t.turn }

// close prevents further calls in the transaction, because their claims could be committed without their outcomes. If
// the function has returned while one of its calls still runs, close waits for the end of that call.
func (t *transaction) close() error {
	if t.enter(context.Background()) != nil {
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
