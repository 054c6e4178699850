package idempgx

import (
	"context"
	sqldriver "database/sql/driver"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/idem-go/idem/driver"
)

// RefuseBesideTransaction is a hook for the field PrepareConn of a pool's configuration:
//
//	config.PrepareConn = idempgx.RefuseBesideTransaction
//
// The pool then refuses a statement whose context carries the transaction of an ExactlyOnce call or of [Store.Join].
// Such a statement would not be rolled back with the call, so it could happen twice. To write outside the transaction on
// purpose, for example an audit row, pass the context of [driver.HideTransactions]. The hook cannot recognise a statement
// with an unrelated context, such as context.Background().
//
// pgx ignores BeforeAcquire if PrepareConn is set, so call your own hook and this one from one function.
func RefuseBesideTransaction(ctx context.Context, _ *pgx.Conn) (keep bool, err error) {
	if ctx.Value(driver.TransactionKey{}) != nil {
		return true, errOutsideTransaction
	}
	return true, nil
}

var errOutsideTransaction = fmt.Errorf("idempgx: %w: the statement was sent to the pool, although its context carries a transaction: "+
	"send it to idempgx.Tx(ctx)", driver.ErrInvalid)

// withoutCallerTx returns the context in which the store takes a connection for itself. The context hides the caller's
// transaction from [RefuseBesideTransaction], because the store may need a second connection while a transaction is open, for
// example for a nested AtLeastOnce call.
func withoutCallerTx(ctx context.Context) context.Context { return driver.HideTransactions(ctx) }

// storeConnector acquires the connections that the store uses through database/sql, with [withoutCallerTx].
type storeConnector struct{ sqldriver.Connector }

func (c storeConnector) Connect(ctx context.Context) (sqldriver.Conn, error) {
	return c.Connector.Connect(withoutCallerTx(ctx))
}
