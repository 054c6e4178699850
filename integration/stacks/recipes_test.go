package stacks_test

import (
	"context"
	"database/sql"
	"errors"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"

	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

func gormIn(ctx context.Context, db *gorm.DB) *gorm.DB {
	db = db.WithContext(ctx)
	if tx, ok := idemsql.Tx(ctx); ok {
		db.Statement.ConnPool = tx.Tx
	}
	return db
}

func joinGORM(ctx context.Context, store *idemsql.Store, tx *gorm.DB) context.Context {
	conn := tx.Statement.ConnPool
	if prepared, ok := conn.(*gorm.PreparedStmtTX); ok {
		conn = prepared.Tx
	}
	return store.Join(ctx, &sqlx.Tx{Tx: conn.(*sql.Tx)})
}

func bunIn(ctx context.Context, db *bun.DB) bun.IConn {
	if tx, ok := idemsql.Tx(ctx); ok {
		return tx.Tx
	}
	return db
}

func joinBun(ctx context.Context, store *idemsql.Store, tx bun.Tx) context.Context {
	return store.Join(ctx, &sqlx.Tx{Tx: tx.Tx})
}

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

type Manager struct {
	pool  *pgxpool.Pool
	store *idempgx.Store
}

func (m Manager) Conn(ctx context.Context) Conn {
	if tx, ok := idempgx.Tx(ctx); ok {
		return tx
	}
	return m.pool
}

func (m Manager) Do(ctx context.Context, fn func(context.Context) error) error {
	return pgx.BeginFunc(ctx, m.Conn(ctx), func(tx pgx.Tx) error { return fn(m.store.Join(ctx, tx)) })
}

type Conn interface {
	Begin(ctx context.Context) (pgx.Tx, error)
	Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error)
	Query(ctx context.Context, text string, args ...any) (pgx.Rows, error)
}
