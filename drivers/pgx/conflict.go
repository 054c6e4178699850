package idempgx

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// txState is shared by a transaction and all of its savepoints.
type txState struct {
	// conflicted is set once a statement hits a deadlock or serialization failure. The store then
	// reruns a failed function even if its error hides the conflict, as an http.Handler's does.
	conflicted atomic.Bool

	endedByBatch atomic.Bool // see [endedTx]
	// Large objects bypass conflictTrackingTx, so once the function uses them, only pgx's own
	// Commit may end the transaction.
	usedLargeObjects atomic.Bool
}

// noteConflict remembers a deadlock or serialization failure, and returns err unchanged.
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

// conflictTrackingTx wraps a transaction or savepoint to notice conflicts, even if the function
// swallows their errors.
type conflictTrackingTx struct {
	pgx.Tx

	state *txState
}

// statementTarget returns pgx's transaction, or an [endedTx] that rejects everything once a batch
// committed it.
func (t conflictTrackingTx) statementTarget() pgx.Tx {
	if t.state.endedByBatch.Load() {
		return endedTx{t.Tx}
	}
	return t.Tx
}

func (t conflictTrackingTx) Commit(ctx context.Context) error { return t.statementTarget().Commit(ctx) }

func (t conflictTrackingTx) Rollback(ctx context.Context) error {
	return t.statementTarget().Rollback(ctx)
}

func (t conflictTrackingTx) Prepare(ctx context.Context, name, text string) (*pgconn.StatementDescription, error) {
	return t.statementTarget().Prepare(ctx, name, text)
}

func (t conflictTrackingTx) LargeObjects() pgx.LargeObjects {
	// Panic because pgx.LargeObjects is a struct whose methods can't be made to fail, and they
	// would use a connection that now belongs to another caller.
	if t.state.endedByBatch.Load() {
		panic("idempgx: LargeObjects called after the transaction ended; use it only before your function returns")
	}
	t.state.usedLargeObjects.Store(true)
	return t.Tx.LargeObjects()
}

func (t conflictTrackingTx) Begin(ctx context.Context) (pgx.Tx, error) {
	savepoint, err := t.statementTarget().Begin(ctx)
	if err != nil {
		return nil, err
	}
	return conflictTrackingTx{savepoint, t.state}, nil
}

func (t conflictTrackingTx) Exec(ctx context.Context, text string, args ...any) (pgconn.CommandTag, error) {
	tag, err := t.statementTarget().Exec(ctx, text, args...)
	return tag, t.state.noteConflict(err)
}

func (t conflictTrackingTx) Query(ctx context.Context, text string, args ...any) (pgx.Rows, error) {
	rows, err := t.statementTarget().Query(ctx, text, args...) //nolint:sqlclosecheck // the caller closes them
	return conflictTrackingRows{rows, t.state}, t.state.noteConflict(err)
}

func (t conflictTrackingTx) QueryRow(ctx context.Context, text string, args ...any) pgx.Row {
	return conflictTrackingRow{t.statementTarget().QueryRow(ctx, text, args...), t.state}
}

func (t conflictTrackingTx) CopyFrom(ctx context.Context, table pgx.Identifier, columns []string, from pgx.CopyFromSource) (int64, error) {
	n, err := t.statementTarget().CopyFrom(ctx, table, columns, from)
	return n, t.state.noteConflict(err)
}

func (t conflictTrackingTx) SendBatch(ctx context.Context, b *pgx.Batch) pgx.BatchResults {
	return conflictTrackingBatch{t.statementTarget().SendBatch(ctx, b), t.state}
}

type conflictTrackingRows struct {
	pgx.Rows

	state *txState
}

func (r conflictTrackingRows) Err() error { return r.state.noteConflict(r.Rows.Err()) }

type conflictTrackingRow struct {
	pgx.Row

	state *txState
}

func (r conflictTrackingRow) Scan(into ...any) error {
	return r.state.noteConflict(r.Row.Scan(into...))
}

type conflictTrackingBatch struct {
	pgx.BatchResults

	state *txState
}

// Close notes a conflict if it's the batch's first error, which is the one that pgx returns here.
func (b conflictTrackingBatch) Close() error { return b.state.noteConflict(b.BatchResults.Close()) }
