package dialect

import (
	"context"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// Guard keeps a function from committing anything after the database rolls back its transaction, as
// MySQL does after a deadlock and SQLite does after an interrupted statement. Without a Guard, the
// function's later writes would be committed immediately, without the record.
type Guard interface {
	// Start is called before the transaction begins.
	Start(ctx context.Context, c *sqlx.Conn) error
	// Begun is called before the transaction's first statement.
	Begun(ctx context.Context, tx sqlconn.Tx) error
	// Arm is called only once the claim is granted, so that a replay doesn't pay for it.
	Arm(ctx context.Context, tx sqlconn.Tx) error
	// IsEffective reports whether Start was able to protect the connection.
	IsEffective() bool
	// AllowCommit is called just before the store's own commit.
	AllowCommit()
	// Stop makes the connection ready for its next user.
	Stop(ctx context.Context, c *sqlx.Conn) error
}

// WroteAfterRollbackFunc reports whether a function without a [Guard] may have written after the
// database rolled back tx. Databases only report how the last statement ended, and a closed
// connection reveals nothing. If unwinds is true, that last statement may be a failed rollback to a
// savepoint rather than the one that caused the rollback.
type WroteAfterRollbackFunc func(ctx context.Context, tx sqlconn.Tx, unwinds bool) bool
