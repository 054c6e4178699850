package idempgxtest

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// A tracer can't return an error, so these functions arrange for pgx to run into one.

// withhold returns a context in which pgx fails with err instead of sending a statement.
func withhold(ctx context.Context, conn *pgx.Conn, err error) context.Context {
	const idle = 'I'
	if conn.PgConn().TxStatus() != idle {
		_ = conn.PgConn().Exec(ctx, sqlsim.InvalidStatement).Close() // it's meant to fail
	}
	done, cancel := context.WithCancel(ctx)
	cancel()
	return failedContext{Context: done, err: err}
}

// failedContext is done, but was neither canceled nor expired. A handler may have a special case
// for those errors, which would hide what it does after any other.
type failedContext struct {
	context.Context //nolint:containedctx // it is a context

	err error
}

func (c failedContext) Err() error { return c.err }

// commitAndLoseReply commits, and then makes pgx time out on its own commit, which finds no
// transaction. If we closed the connection or canceled the context instead, pgx's error would claim
// that nothing was sent, and that it's safe to retry.
func commitAndLoseReply(ctx context.Context, conn *pgx.Conn, commit string) (pgconn.CommandTag, error) {
	results, err := conn.PgConn().Exec(ctx, commit).ReadAll()
	if err != nil {
		return pgconn.CommandTag{}, err
	}
	return results[0].CommandTag, conn.PgConn().Conn().SetReadDeadline(time.Unix(1, 0))
}
