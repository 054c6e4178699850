package idempgx

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// conflicts remembers whether a statement of a transaction has met a deadlock or a serialization failure. The store then
// repeats a function that fails, even if its error does not tell why, as that of an http.Handler does not.
type conflicts struct{ seen atomic.Bool }

// note returns err.
func (c *conflicts) note(err error) error {
	const serializationFailure, deadlock = "40001", "40P01"
	if err == nil {
		return nil
	}
	var refusal *pgconn.PgError
	if errors.As(err, &refusal) && (refusal.Code == serializationFailure || refusal.Code == deadlock) {
		c.seen.Store(true)
	}
	return err
}

// watchedTx is a transaction, or one of its savepoints, whose errors are noted.
type watchedTx struct {
	pgx.Tx

	conflicts *conflicts
}

func (t watchedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	savepoint, err := t.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}
	return watchedTx{savepoint, t.conflicts}, nil
}

func (t watchedTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tag, err := t.Tx.Exec(ctx, text, args...)
	return tag, t.conflicts.note(err)
}

func (t watchedTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	rows, err := t.Tx.Query(ctx, text, args...) //nolint:sqlclosecheck // the caller closes them
	return watchedRows{rows, t.conflicts}, t.conflicts.note(err)
}

func (t watchedTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return watchedRow{t.Tx.QueryRow(ctx, text, args...), t.conflicts}
}

func (t watchedTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error) {
	n, err := t.Tx.CopyFrom(ctx, table, columns, from)
	return n, t.conflicts.note(err)
}

func (t watchedTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return watchedBatch{t.Tx.SendBatch(ctx, b), t.conflicts}
}

type watchedRows struct {
	pgx.Rows

	conflicts *conflicts
}

func (r watchedRows) Err() error { return r.conflicts.note(r.Rows.Err()) }

type watchedRow struct {
	pgx.Row

	conflicts *conflicts
}

func (r watchedRow) Scan(into ...any) error { return r.conflicts.note(r.Row.Scan(into...)) }

type watchedBatch struct {
	pgx.BatchResults

	conflicts *conflicts
}

// Close returns the first error of the batch.
func (b watchedBatch) Close() error { return b.conflicts.note(b.BatchResults.Close()) }
