package sqlconn

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io"
)

// The types in this file pass statements straight to the Go driver. Going through database/sql
// would start a goroutine for each query, just to watch a context that the driver already watches.

// preparedStmtRunner runs one prepared statement on its connection. Its methods ignore their text
// argument.
type preparedStmtRunner struct {
	conn *sql.Conn
	stmt driverStmt
}

func (p preparedStmtRunner) Exec(ctx context.Context, _ string, args ...any) (res sql.Result, err error) {
	err = p.conn.Raw(func(any) (err error) {
		res, err = p.stmt.ExecContext(ctx, toNamedValues(args))
		return err
	})
	return res, err
}

func (p preparedStmtRunner) Query(ctx context.Context, _ string, args []any, row func(scan func(...any) error) error) error {
	return p.conn.Raw(func(any) error {
		rows, err := p.stmt.QueryContext(ctx, toNamedValues(args))
		if err != nil {
			return err
		}
		return readRows(rows, row)
	})
}

// pgxTextRunner sends statements as text, because pgx prepares and caches them itself.
type pgxTextRunner struct{ conn *sql.Conn }

func (t pgxTextRunner) Exec(ctx context.Context, text string, args ...any) (sql.Result, error) {
	return t.conn.ExecContext(ctx, text, args...)
}

func (t pgxTextRunner) Query(ctx context.Context, text string, args []any, row func(scan func(...any) error) error) error {
	err := t.conn.Raw(func(inner any) error {
		queryer, ok := inner.(sqldriver.QueryerContext)
		if !ok {
			return sqldriver.ErrSkip
		}
		rows, err := queryer.QueryContext(ctx, text, toNamedValues(args))
		if err != nil {
			return err
		}
		return readRows(rows, row)
	})
	// A wrapper around the connection may need database/sql to prepare the statement.
	if errors.Is(err, sqldriver.ErrSkip) {
		return sqlRunner{t.conn}.Query(ctx, text, args, row)
	}
	return err
}

func readRows(rows sqldriver.Rows, row func(scan func(...any) error) error) (err error) {
	defer func() { err = cmp.Or(err, rows.Close()) }()

	values := make([]sqldriver.Value, len(rows.Columns()))
	scan := func(targets ...any) error { return assignAll(targets, values) }
	for {
		if err := rows.Next(values); err == io.EOF { //nolint:errorlint // a wrapped one is a broken connection
			return nil
		} else if err != nil {
			return err
		}
		if err := row(scan); err != nil {
			return err
		}
	}
}

func toNamedValues(args []any) []sqldriver.NamedValue {
	values := make([]sqldriver.NamedValue, len(args))
	for i, arg := range args {
		values[i] = sqldriver.NamedValue{Ordinal: i + 1, Value: arg}
	}
	return values
}

// assignAll stands in for sql.Rows.Scan, and supports only the types that the store uses.
//
//nolint:gosec,nolintlint // the lengths are equal, which gosec doesn't always see
func assignAll(targets []any, values []sqldriver.Value) (err error) {
	if len(targets) != len(values) {
		return fmt.Errorf("row has %d columns, expected %d", len(values), len(targets))
	}
	for i, target := range targets {
		switch target := target.(type) {
		case sql.Scanner:
			err = target.Scan(values[i])
		case *[]byte:
			err = assign(target, values[i])
		case *int64:
			err = assign(target, values[i])
		default:
			err = errors.ErrUnsupported
		}
		if err != nil {
			return fmt.Errorf("column %d: %w", i+1, err)
		}
	}
	return nil
}

func assign[T any](target *T, value sqldriver.Value) error {
	var converted sql.Null[T]
	err := converted.Scan(value)
	*target = converted.V
	return err
}
