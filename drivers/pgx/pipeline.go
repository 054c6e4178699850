package idempgx

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
)

// canPipeline reports whether the store may send BEGIN with the claim, and the outcome with COMMIT. It may not with the
// simple protocol, which programs choose for a connection pooler with limited protocol support, or with a tracer that does
// not trace batches, which would miss the statements.
func canPipeline(config *pgx.ConnConfig) bool {
	return config.DefaultQueryExecMode != pgx.QueryExecModeSimpleProtocol && tracesBatches(config.Tracer)
}

// Since pgx 5.12, a batch can begin a transaction. With earlier versions, BEGIN takes a round trip of its own.
type (
	txBeginningBatch   interface{ BeginTx(options pgx.TxOptions) }
	batchResultsWithTx interface{ Tx() pgx.Tx }
)

// The transaction statuses that the server reports after each request; see pgconn.PgConn.TxStatus.
const (
	txStatusIdle   = 'I'
	txStatusActive = 'T'
)

// pipelinedTx is a transaction of the store that sends BEGIN together with its first query, and can send COMMIT with its last query.
type pipelinedTx struct {
	nativeTx // its tx is nil until the transaction has begun

	conn    *pgx.Conn
	options pgx.TxOptions
	state   txState
}

func (t *pipelinedTx) hasBegun() bool { return t.tx != nil }

func (t *pipelinedTx) setTx(tx pgx.Tx) { t.tx = conflictTrackingTx{tx, &t.state} }

// ensureBegun begins the transaction, unless that has happened.
func (t *pipelinedTx) ensureBegun(ctx context.Context) error {
	if t.hasBegun() {
		return nil
	}
	tx, err := t.conn.BeginTx(withoutCallerTx(ctx), t.options)
	if err == nil {
		t.setTx(tx)
	}
	return err
}

func (t *pipelinedTx) Exec(ctx context.Context, text string, args ...any) (sql.Result, error) {
	if err := t.ensureBegun(ctx); err != nil {
		return nil, err
	}
	return t.nativeTx.Exec(ctx, text, args...)
}

func (t *pipelinedTx) Query(ctx context.Context, text string, args []any, row func(scan func(...any) error) error) error {
	batch := new(pgx.Batch)
	beginning, canBegin := any(batch).(txBeginningBatch)
	if t.hasBegun() || !canBegin {
		if err := t.ensureBegun(ctx); err != nil {
			return err
		}
		return t.nativeTx.Query(ctx, text, args, row)
	}

	beginning.BeginTx(t.options)
	batch.Queue(text, args...).Query(func(rows pgx.Rows) error { return eachRow(rows, row) })
	results := t.conn.SendBatch(ctx, batch)
	err := results.Close()
	begun, ok := results.(batchResultsWithTx)
	if !ok {
		return errors.Join(errBatchReturnedNoTx, err, t.conn.Close(ctx))
	}
	if t.conn.PgConn().TxStatus() != txStatusIdle {
		t.setTx(begun.Tx())
	}
	return translateError(err)
}

var (
	errBatchReturnedNoTx     = errors.New("idempgx: this version of pgx began a transaction but did not return it")
	errConnBrokenDuringBegin = errors.New("idempgx: connection lost while beginning the transaction")
)

func (t *pipelinedTx) Commit(ctx context.Context) error {
	if err := t.ensureBegun(ctx); err != nil {
		return err
	}
	return t.nativeTx.Commit(ctx)
}

func (t *pipelinedTx) Rollback(ctx context.Context) error {
	switch {
	case t.hasBegun():
		return t.nativeTx.Rollback(ctx)
	case t.conn.IsClosed(): // the server may have begun the transaction, and may not know that the connection is gone
		return errConnBrokenDuringBegin
	}
	return nil
}

// CanCommitWith returns false if the function has ended the transaction, or left it failed or busy. The store then sends
// the outcome and COMMIT separately, which gives an error that names the mistake.
func (t *pipelinedTx) CanCommitWith() bool {
	return t.isOpen() && t.conn.PgConn().TxStatus() == txStatusActive && !t.state.usedLargeObjects.Load() && !t.state.endedByBatch.Load()
}

// isOpen reports whether the server has responded to all requests, and has reported that the transaction is still open.
func (t *pipelinedTx) isOpen() bool {
	wire := t.conn.PgConn()
	return !wire.IsClosed() && !wire.IsBusy() && wire.TxStatus() != txStatusIdle
}

// CommitWith sends a query and COMMIT together; package idemsql describes the results. An error alone does not show that the
// COMMIT was skipped: a pooler that has lost its connection to the server generates an error itself.
func (t *pipelinedTx) CommitWith(
	ctx context.Context, text string, args []any, row func(scan func(...any) error) error,
) (queryErr, commitErr error) {
	var batch pgx.Batch
	batch.Queue(text, args...).Query(func(rows pgx.Rows) error { return eachRow(rows, row) })
	batch.Queue("commit")

	err := t.conn.SendBatch(ctx, &batch).Close()
	if err != nil && t.isOpen() {
		return err, nil
	}
	t.state.endedByBatch.Store(true)
	return nil, err
}
