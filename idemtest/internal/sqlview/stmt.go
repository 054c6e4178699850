package sqlview

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// ExecContext implements [driver.ExecerContext].
func (c *conn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	s := newStatement(text, args)
	var result sql.Result
	err := c.run(ctx, s, func(ctx context.Context, to sender) sqlsim.Result {
		var err error
		if result, err = to.ExecContext(ctx, s.Text, s.Args...); err != nil {
			return sqlsim.Result{Err: err}
		}
		n, err := result.RowsAffected()
		return sqlsim.Result{Unchanged: err == nil && n == 0}
	})
	return result, err
}

// QueryContext implements [driver.QueryerContext].
func (c *conn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	s := newStatement(text, args)
	var result *rows
	err := c.run(ctx, s, func(ctx context.Context, to sender) sqlsim.Result {
		var err error
		if result, err = c.readAll(ctx, to, s); err != nil {
			return sqlsim.Result{Err: err}
		}
		// A write with RETURNING returns each row that it changed, but without columns, there's no
		// telling.
		return sqlsim.Result{Unchanged: len(result.columns) > 0 && len(result.unread) == 0}
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

func newStatement(text string, args []driver.NamedValue) sqlsim.Statement {
	s := sqlsim.Statement{Text: text, Args: make([]any, len(args))}
	for i, arg := range args {
		s.Args[i] = arg.Value
		if arg.Name != "" {
			s.Args[i] = sql.Named(arg.Name, arg.Value)
		}
	}
	return s
}

// Prepare implements [driver.Conn]. The statement sends its text each time, because a view keeps no
// connection to prepare it on.
func (c *conn) Prepare(text string) (driver.Stmt, error) { return stmt{conn: c, text: text}, nil }

type stmt struct {
	conn *conn
	text string
}

func (s stmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	return s.conn.ExecContext(ctx, s.text, args)
}

func (s stmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return s.conn.QueryContext(ctx, s.text, args)
}

func (stmt) NumInput() int { return -1 } // the real driver checks the arguments
func (stmt) Close() error  { return nil }

// database/sql never calls these, because it prefers the methods that take a context.

func (stmt) Exec([]driver.Value) (driver.Result, error) { return nil, errors.ErrUnsupported }
func (stmt) Query([]driver.Value) (driver.Rows, error)  { return nil, errors.ErrUnsupported }
