package sqlview

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// conn is one of a view's connections. It borrows a real connection for its first statement, and
// keeps it until it's closed.
type conn struct {
	connector *connector
	session   sqlsim.Session

	mu       sync.Mutex // held during a statement, but never at a fault point
	borrowed *sql.Conn  // nil before the first statement and after release
	tx       *sql.Tx    // nil outside a transaction
	faulted  bool       // a statement outside a transaction was withheld, and it may have been the one that frees a lock
}

// sender is a *sql.Conn or a *sql.Tx.
type sender interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// sendFunc sends a statement to the real database.
type sendFunc func(context.Context, sender) sqlsim.Result

// run passes a statement's fault point, and then calls send unless the statement must fail.
func (c *conn) run(ctx context.Context, s sqlsim.Statement, send sendFunc) error {
	fault := c.session.Before(ctx, s)
	if fault.Err != nil && !fault.LosesReply {
		c.withhold(ctx)
		c.session.After(ctx, s, sqlsim.Result{Err: fault.Err})
		return fault.Err
	}

	result := c.sendNow(ctx, send)
	c.session.After(ctx, s, result)
	if result.Err != nil {
		return result.Err
	}
	return fault.Err
}

// withhold leaves the real connection as a failed statement would.
func (c *conn) withhold(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tx == nil {
		c.faulted = true
		return
	}
	_, _ = c.tx.ExecContext(ctx, sqlsim.InvalidStatement) // it's meant to fail
}

func (c *conn) sendNow(ctx context.Context, send sendFunc) sqlsim.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.connector.alive.Err() != nil {
		return sqlsim.Result{Err: errProcessEnded}
	}
	if err := ctx.Err(); err != nil {
		return sqlsim.Result{Err: err}
	}

	// A statement that waits for a lock would otherwise keep c.mu forever, and the process couldn't
	// end.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(c.connector.alive, cancel)
	defer stop()

	if c.tx != nil {
		return send(ctx, c.tx)
	}
	if c.borrowed == nil {
		var err error
		if c.borrowed, err = c.connector.Pool.Conn(ctx); err != nil {
			return sqlsim.Result{Err: err}
		}
	}
	return send(ctx, c.borrowed)
}

// release rolls back any transaction and returns the real connection. abandoned means that the
// process ended while it held c.
func (c *conn) release(abandoned bool) {
	c.session.End()
	_ = c.rollBack() // there may be no transaction

	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.borrowed == nil:
		return
	case !abandoned && !c.faulted:
	case c.connector.KeepsConnections:
		_, _ = c.borrowed.ExecContext(context.Background(), "ROLLBACK") // in case the application sent BEGIN as text
	default:
		_ = c.borrowed.Raw(func(any) error { return driver.ErrBadConn }) // this makes the real pool close it
	}
	_ = c.borrowed.Close() // it fails only if it's already closed
	c.borrowed = nil
}

// Close implements [driver.Conn].
func (c *conn) Close() error {
	c.release(false)
	return nil
}

// IsValid makes the view close each connection after use, whatever limits the application sets. If
// it kept one idle, the store could never borrow it from the real pool.
func (*conn) IsValid() bool { return false }

// CheckNamedValue accepts every argument, so that the real driver converts it.
func (*conn) CheckNamedValue(*driver.NamedValue) error { return nil }
