package dialect

import (
	"context"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// Guard prevents commits after the database has rolled back the transaction of a running function. MySQL rolls
// back after a deadlock, and SQLite after it has interrupted a statement. Without a Guard, the function's later
// writes would be committed at once, without the record.
type Guard interface {
	// Start is called before the transaction begins.
	Start(ctx context.Context, c *sqlx.Conn) error
	// Begun is called before the first statement of the transaction.
	Begun(ctx context.Context, tx sqlconn.Tx) error
	// Arm is called after the claim was granted, so that a replay does not pay for it.
	Arm(ctx context.Context, tx sqlconn.Tx) error
	// IsEffective reports whether Start was able to protect the connection.
	IsEffective() bool
	// AllowCommit is called before the commit.
	AllowCommit()
	// Stop makes the connection ready for its next user.
	Stop(ctx context.Context, c *sqlx.Conn) error
}

// WroteAfterRollbackFunc reports whether a function without a [Guard] may have written after the database has rolled back tx. The
// databases only tell how the last statement has ended, and a closed connection tells nothing. unwinds means that a failed rollback
// to a savepoint may have followed the statement that caused the rollback.
type WroteAfterRollbackFunc func(ctx context.Context, tx sqlconn.Tx, unwinds bool) bool
