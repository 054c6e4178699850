package idempgx

import (
	"context"
	sqldriver "database/sql/driver"

	"github.com/jackc/pgx/v5"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

// RefuseBesideTransaction is a hook for a pool configuration's PrepareConn field:
//
//	config.PrepareConn = idempgx.RefuseBesideTransaction
//
// The hook catches statements that you send to the pool by mistake when they belong in a
// transaction. Such a statement wouldn't be rolled back with the call and could run twice, so the
// pool rejects it if its context carries a transaction from an ExactlyOnce call or [Store.Join].
// The hook can't detect statements that use an unrelated context, such as context.Background().
//
// To write outside the transaction on purpose, such as for an audit row, use the context from
// [driver.HideTransactions].
//
// pgx ignores BeforeAcquire when PrepareConn is set, so if you have your own hook, call both from
// one function.
func RefuseBesideTransaction(ctx context.Context, _ *pgx.Conn) (keep bool, err error) {
	if ctx.Value(driver.TransactionKey{}) != nil {
		return true, errOutsideTransaction
	}
	return true, nil
}

var errOutsideTransaction = errs.Wrapf(driver.ErrInvalid, "idempgx: statement was sent to the pool although its context has a transaction; "+
	"use idempgx.Tx(ctx)")

// withoutCallerTx exempts the store's own connections from [RefuseBesideTransaction]. The store may
// legitimately need a second connection while a transaction is open, such as for a nested
// AtLeastOnce call.
func withoutCallerTx(ctx context.Context) context.Context { return driver.HideTransactions(ctx) }

// storeConnector applies [withoutCallerTx] to the connections that the store takes through
// database/sql.
type storeConnector struct{ sqldriver.Connector }

func (c storeConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	return c.Connector.Connect(withoutCallerTx(ctx))
}
