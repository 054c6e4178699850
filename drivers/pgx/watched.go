package idempgx

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// txState is what the store knows about one of its transactions, including the savepoints.
type txState struct {
	// conflicted means that a statement has met a deadlock or a serialization failure. The store then repeats a function
	// that fails, even if the function's error does not show the conflict, as is the case with an http.Handler.
	conflicted atomic.Bool

	endedByBatch atomic.Bool // a batch has ended the transaction; see [endedTx]
	usedDirectly atomic.Bool // the function has called LargeObjects, which bypasses watchedTx, so pgx's own Commit must be used
}

// noteConflict sets conflicted if err is a deadlock or a serialization failure. It returns err unchanged.
func (w *txState) noteConflict(err error) error {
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

// watchedTx is a transaction, or one of its savepoints, whose errors are passed to [txState.noteConflict].
type watchedTx struct {
	pgx.Tx

	state *txState
}

// activeTx returns the transaction to send statements to: pgx's, or an [endedTx] after a batch has committed.
func (t watchedTx) activeTx() pgx.Tx {
	if t.state.endedByBatch.Load() {
		return endedTx{t.Tx}
	}
	return t.Tx
}

func (t watchedTx) Commit(ctx context.Context) error { return t.activeTx().Commit(ctx) }

func (t watchedTx) Rollback(ctx context.Context) error { return t.activeTx().Rollback(ctx) }

func (t watchedTx) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	return t.activeTx().Prepare(ctx, name, text)
}

func (t watchedTx) LargeObjects() pgx.LargeObjects {
	if t.state.endedByBatch.Load() { // the result cannot be made to fail, and would use another caller's connection
		panic("idempgx: LargeObjects was called after the transaction had ended: use it only until your function returns")
	}
	t.state.usedDirectly.Store(true)
	return t.Tx.LargeObjects()
}

func (t watchedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	savepoint, err := t.activeTx().Begin(ctx)
	if err != nil {
		return nil, err
	}
	return watchedTx{savepoint, t.state}, nil
}

func (t watchedTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tag, err := t.activeTx().Exec(ctx, text, args...)
	return tag, t.state.noteConflict(err)
}

func (t watchedTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	rows, err := t.activeTx().Query(ctx, text, args...) //nolint:sqlclosecheck // the caller closes them
	return watchedRows{rows, t.state}, t.state.noteConflict(err)
}

func (t watchedTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return watchedRow{t.activeTx().QueryRow(ctx, text, args...), t.state}
}

func (t watchedTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error) {
	n, err := t.activeTx().CopyFrom(ctx, table, columns, from)
	return n, t.state.noteConflict(err)
}

func (t watchedTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return watchedBatch{t.activeTx().SendBatch(ctx, b), t.state}
}

type watchedRows struct {
	pgx.Rows

	state *txState
}

func (r watchedRows) Err() error { return r.state.noteConflict(r.Rows.Err()) }

type watchedRow struct {
	pgx.Row

	state *txState
}

func (r watchedRow) Scan(into ...any) error { return r.state.noteConflict(r.Row.Scan(into...)) }

type watchedBatch struct {
	pgx.BatchResults

	state *txState
}

// Close returns the first error of the batch.
func (b watchedBatch) Close() error { return b.state.noteConflict(b.BatchResults.Close()) }
