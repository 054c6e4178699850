package sqlview

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// Begin implements [driver.Conn].
func (c *conn) Begin() (driver.Tx, error) { return c.BeginTx(context.Background(), driver.TxOptions{}) }

// BeginTx implements [driver.ConnBeginTx].
func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	begin := sqlsim.Statement{Text: "BEGIN", EndsWithContext: true}
	err := c.run(ctx, begin, func(ctx context.Context, _ sender) (result sqlsim.Result) {
		// The view rolls back when ctx is done. If the real pool did so too, the session wouldn't
		// see it.
		ctx = context.WithoutCancel(ctx)
		c.tx, result.Err = c.borrowed.BeginTx(ctx, &sql.TxOptions{Isolation: sql.IsolationLevel(opts.Isolation), ReadOnly: opts.ReadOnly})
		return result
	})
	if err != nil {
		return nil, err
	}
	return tx{conn: c, ctx: ctx}, nil
}

type tx struct {
	conn *conn
	ctx  context.Context //nolint:containedctx // Commit and Rollback have no context of their own
}

func (t tx) Commit() error {
	defer t.conn.rollBack() //nolint:errcheck // it ends the transaction if the commit wasn't sent, and otherwise does nothing
	return t.conn.run(t.ctx, sqlsim.Statement{Text: "COMMIT"}, func(context.Context, sender) sqlsim.Result {
		return sqlsim.Result{Err: t.conn.tx.Commit()}
	})
}

// Rollback doesn't use conn.run, because it must work after its context is done.
func (t tx) Rollback() error {
	rollback := sqlsim.Statement{Text: "ROLLBACK"}
	t.conn.session.Before(t.ctx, rollback)
	err := t.conn.rollBack()
	t.conn.session.After(t.ctx, rollback, sqlsim.Result{Err: err})
	return err
}

func (c *conn) rollBack() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	open := c.tx
	if open == nil {
		return sql.ErrTxDone
	}
	c.tx = nil
	return open.Rollback()
}
