package orms_test

import (
	"context"
	"database/sql"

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
