package idempgx

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
)

// endedTx rejects every statement with pgx.ErrTxClosed. pgx doesn't notice a COMMIT inside a batch,
// so it would otherwise send a function's late statements over a connection that now belongs to
// another caller.
type endedTx struct{ pgx.Tx }

func (endedTx) Begin(context.Context) (pgx.Tx, error) { return nil, pgx.ErrTxClosed }

func (endedTx) Commit(context.Context) error { return pgx.ErrTxClosed }

func (endedTx) Rollback(context.Context) error { return pgx.ErrTxClosed }

func (endedTx) Prepare(context.Context, string, string) (*pgconn.StatementDescription, error) {
	return nil, pgx.ErrTxClosed
}

func (endedTx) Exec(context.Context, string, ...any) (pgconn.CommandTag, error) {
	return pgconn.CommandTag{}, pgx.ErrTxClosed
}

func (endedTx) Query(context.Context, string, ...any) (pgx.Rows, error) {
	return endedRows{}, pgx.ErrTxClosed
}

func (endedTx) QueryRow(context.Context, string, ...any) pgx.Row { return endedRows{} }

func (endedTx) CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error) {
	return 0, pgx.ErrTxClosed
}

func (endedTx) SendBatch(context.Context, *pgx.Batch) pgx.BatchResults { return endedBatch{} }

// endedRows is the result of a query on an [endedTx]. Like endedBatch, it embeds pgx's interface so
// that it still compiles if pgx adds a method.
type endedRows struct{ pgx.Rows }

func (endedRows) Close() {}

func (endedRows) Err() error { return pgx.ErrTxClosed }

func (endedRows) CommandTag() pgconn.CommandTag { return pgconn.CommandTag{} }

func (endedRows) FieldDescriptions() []pgconn.FieldDescription { return nil }

func (endedRows) Next() bool { return false }

func (endedRows) Scan(...any) error { return pgx.ErrTxClosed }

func (endedRows) Values() ([]any, error) { return nil, pgx.ErrTxClosed }

func (endedRows) RawValues() [][]byte { return nil }

func (endedRows) Conn() *pgx.Conn { return nil }

func (endedRows) TypeMap() *pgtype.Map { return nil }

type endedBatch struct{ pgx.BatchResults }

func (endedBatch) Exec() (pgconn.CommandTag, error) { return pgconn.CommandTag{}, pgx.ErrTxClosed }

func (endedBatch) Query() (pgx.Rows, error) { return endedRows{}, pgx.ErrTxClosed }

func (endedBatch) QueryRow() pgx.Row { return endedRows{} }

func (endedBatch) Close() error { return pgx.ErrTxClosed }

func (endedBatch) Tx() pgx.Tx { return nil }
