package orms_test

import (
	"context"
	"database/sql"
	"errors"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"

	idemsql "github.com/idem-go/idem/drivers/sql"
)

// entOn returns a driver that sends each statement to the transaction in its context, or else to
// the pool. docs/how-to/use-transactions.md#use-idems-transaction tells readers to copy this file.
func entOn(db *entsql.Driver) dialect.Driver { return entDriver{db} }

type entDriver struct{ *entsql.Driver }

func (d entDriver) conn(ctx context.Context) entsql.Conn {
	if tx, ok := idemsql.Tx(ctx); ok {
		return entsql.Conn{ExecQuerier: tx.Tx}
	}
	return d.Conn
}

func (d entDriver) Exec(ctx context.Context, query string, args, v any) error {
	return d.conn(ctx).Exec(ctx, query, args, v)
}

func (d entDriver) Query(ctx context.Context, query string, args, v any) error {
	return d.conn(ctx).Query(ctx, query, args, v)
}

func (d entDriver) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return d.conn(ctx).ExecContext(ctx, query, args...)
}

func (d entDriver) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return d.conn(ctx).QueryContext(ctx, query, args...)
}

func (d entDriver) Tx(ctx context.Context) (dialect.Tx, error) { return d.BeginTx(ctx, nil) }

func (d entDriver) BeginTx(ctx context.Context, opts *sql.TxOptions) (dialect.Tx, error) {
	if _, ok := idemsql.Tx(ctx); !ok {
		return d.Driver.BeginTx(ctx, opts)
	}
	if opts != nil && opts.Isolation != sql.LevelDefault {
		return nil, errors.New("a transaction is open; set its level with idemsql.WithTxOptions")
	}
	return &entsql.Tx{Conn: d.conn(ctx), Tx: dialect.NopTx(d)}, nil
}
