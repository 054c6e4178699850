package idempgx

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// watch is what the store knows about one of its transactions, including the savepoints.
type watch struct {
	// conflicted means that a statement has met a deadlock or a serialization failure. The store then repeats a function
	// that fails, even if its error does not tell why, as that of an http.Handler does not.
	conflicted atomic.Bool

	ended    atomic.Bool // a batch has ended the transaction; see [endedTx]
	bypassed atomic.Bool // the function has a value that uses pgx's transaction directly, so pgx has to end that
}

// note returns err.
func (w *watch) note(err error) error {
	const serializationFailure, deadlock = "40001", "40P01"
	if err == nil {
		return nil
	}
	var refusal *pgconn.PgError
	if errors.As(err, &refusal) && (refusal.Code == serializationFailure || refusal.Code == deadlock) {
		w.conflicted.Store(true)
	}
	return err
}

// watchedTx is a transaction, or one of its savepoints, whose errors are noted.
type watchedTx struct {
	pgx.Tx

	watch *watch
}

// current returns the transaction that gets the statements.
func (t watchedTx) current() pgx.Tx {
	if t.watch.ended.Load() {
		return endedTx{t.Tx}
	}
	return t.Tx
}

func (t watchedTx) Commit(ctx context.Context) error { return t.current().Commit(ctx) }

func (t watchedTx) Rollback(ctx context.Context) error { return t.current().Rollback(ctx) }

func (t watchedTx) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	return t.current().Prepare(ctx, name, text)
}

func (t watchedTx) LargeObjects() pgx.LargeObjects {
	if t.watch.ended.Load() { // the result cannot be made to fail, and would use the connection of somebody else
		panic("idempgx: LargeObjects was called after the transaction had ended: use it only until your function returns")
	}
	t.watch.bypassed.Store(true)
	return t.Tx.LargeObjects()
}

func (t watchedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	savepoint, err := t.current().Begin(ctx)
	if err != nil {
		return nil, err
	}
	return watchedTx{savepoint, t.watch}, nil
}

func (t watchedTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tag, err := t.current().Exec(ctx, text, args...)
	return tag, t.watch.note(err)
}

func (t watchedTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	rows, err := t.current().Query(ctx, text, args...) //nolint:sqlclosecheck // the caller closes them
	return watchedRows{rows, t.watch}, t.watch.note(err)
}

func (t watchedTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return watchedRow{t.current().QueryRow(ctx, text, args...), t.watch}
}

func (t watchedTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error) {
	n, err := t.current().CopyFrom(ctx, table, columns, from)
	return n, t.watch.note(err)
}

func (t watchedTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return watchedBatch{t.current().SendBatch(ctx, b), t.watch}
}

type watchedRows struct {
	pgx.Rows

	watch *watch
}

func (r watchedRows) Err() error { return r.watch.note(r.Rows.Err()) }

type watchedRow struct {
	pgx.Row

	watch *watch
}

func (r watchedRow) Scan(into ...any) error { return r.watch.note(r.Row.Scan(into...)) }

type watchedBatch struct {
	pgx.BatchResults

	watch *watch
}

// Close returns the first error of the batch.
func (b watchedBatch) Close() error { return b.watch.note(b.BatchResults.Close()) }
