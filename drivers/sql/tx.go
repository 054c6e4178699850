package idemsql

import (
	"context"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// Tx returns the transaction that ctx carries. An ExactlyOnce function must write its effect in this transaction. It
// must not commit it or roll it back, and must not use it concurrently. If ctx was returned by [Store.Join], Tx returns
// the transaction that was passed to Join. If ctx carries several transactions, Tx returns the innermost.
//
// Tx returns false in the functions of AtLeastOnce and AtMostOnce operations, even if they were called inside an
// ExactlyOnce function. Their outcome is stored even if that transaction is rolled back, so they must not write in
// it. It also returns false on a store of package idempgx, which has its own function Tx.
func Tx(ctx context.Context) (*sqlx.Tx, bool) {
	t := txFromContext(ctx, driver.TransactionKey{})
	if t == nil {
		return nil, false
	}
	standard, ok := t.tx.(sqlconn.StandardTx)
	if ok {
		t.exposedToApplication.Store(true)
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
