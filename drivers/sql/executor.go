package idemsql

import (
	"context"
	"database/sql"
	"sync"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/traits"
)

// executor runs statements. One of stmt, native and text is set.
type executor struct {
	stmt   *sql.Stmt
	tx     *sqlx.Tx // the transaction in which stmt runs; may be nil
	native nativeStatements
	text   interface {
		QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
		ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	}

	conn     *conn // limits the time of the statement; nil: the client gets the caller's context
	kind     requestKind
	prepared bool          // the text is prepared on conn
	place    *traits.Place // observes the caller's context if conn is nil; may be nil
	release  func()        // may be nil
}

// executor returns an executor for statements on c, outside a transaction. prepared allows it to prepare them.
func (c *conn) executor(prepared bool) executor {
	e := executor{conn: c, kind: alone}
	if native, ok := c.native.NativePool.(nativeStatements); ok {
		e.native = native
	} else if native, ok := c.from.native.(nativeStatements); ok {
		e.native = native
	} else if prepared && c.from.config.pgx {
		e.native = textOn{c.sql.Conn}
	} else {
		e.text = c.sql
		e.prepared = prepared && c.known != nil && !c.from.config.unprepared
	}
	return e
}

func (e executor) close() {
	if e.release != nil {
		e.release()
	}
}

// send calls f with an executor that is ready for the text, and with the context for the client.
func (e executor) send(ctx context.Context, text string, f func(context.Context, executor) error) error {
	if e.conn == nil {
		err := f(e.place.Observe(ctx), e)
		if err == nil {
			e.place.Answered()
		}
		return err
	}

	if e.prepared {
		st, err := e.conn.prepare(ctx, e.kind, text)
		if err != nil {
			return err
		}
		if st != nil {
			e.native = preparedOn{conn: e.conn.sql.Conn, stmt: st}
		}
	}
	err := e.conn.do(ctx, e.kind, func(ctx context.Context) error { return f(ctx, e) })
	if err == nil {
		e.conn.from.place.Answered()
	}
	return err
}

func (e executor) exec(ctx context.Context, text string, values []any) (sql.Result, error) {
	var res sql.Result
	err := e.send(ctx, text, func(ctx context.Context, e executor) (err error) {
		res, err = e.execNow(ctx, text, values)
		return err
	})
	if err != nil {
		return nil, err // an abandoned request may still set res
	}
	return res, nil
}

// query calls f for each row, but never after it has returned.
func (e executor) query(ctx context.Context, text string, values []any, f func(scan func(...any) error) error) error {
	var mu sync.Mutex
	returned := false
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		returned = true
	}()

	return e.send(ctx, text, func(ctx context.Context, e executor) error {
		return e.queryNow(ctx, text, values, func(scan func(...any) error) error {
			mu.Lock()
			defer mu.Unlock()
			if returned {
				return nil
			}
			return f(scan)
		})
	})
}

func (e executor) execNow(ctx context.Context, text string, values []any) (sql.Result, error) {
	switch {
	case e.native != nil:
		return e.native.Exec(ctx, text, values...)
	case e.stmt != nil:
		return e.statement(ctx).ExecContext(ctx, values...)
	}
	return e.text.ExecContext(ctx, text, values...)
}

// queryNow reads to the end, because SQLite commits an UPDATE … RETURNING only after the last row.
func (e executor) queryNow(ctx context.Context, text string, values []any, f func(scan func(...any) error) error) (err error) {
	var rows *sql.Rows
	switch {
	case e.native != nil:
		return e.native.Query(ctx, text, values, f)
	case e.stmt != nil:
		rows, err = e.statement(ctx).QueryContext(ctx, values...)
	default:
		rows, err = e.text.QueryContext(ctx, text, values...)
	}
	if err != nil {
		return err
	}
	defer rows.Close()

	for rows.Next() {
		if err := f(rows.Scan); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	return rows.Close()
}

func (e executor) statement(ctx context.Context) *sql.Stmt {
	if e.tx != nil {
		return e.tx.StmtContext(ctx, e.stmt) // it is closed with the transaction
	}
	return e.stmt
}
