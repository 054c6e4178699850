package mysql

import (
	"context"
	"slices"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// autocommitGuard protects a function by turning autocommit off. If a deadlock ends the
// transaction, the next statement then begins a new one, which idem rolls back. The guard also
// releases the keys' named locks.
type autocommitGuard struct{}

func (autocommitGuard) Start(context.Context, *sqlx.Conn) error { return nil }

func (autocommitGuard) Begun(context.Context, sqlconn.Tx) error { return nil }

// Arm is safe inside the open transaction, because only turning autocommit on causes a commit.
func (autocommitGuard) Arm(ctx context.Context, tx sqlconn.Tx) error {
	_, err := tx.Exec(ctx, `SET autocommit = 0`)
	return err
}

func (autocommitGuard) IsEffective() bool { return true }

func (autocommitGuard) AllowCommit() {}

func (autocommitGuard) Stop(ctx context.Context, c *sqlx.Conn) error {
	_, err := c.ExecContext(ctx, `SET autocommit = 1, @idem = RELEASE_ALL_LOCKS()`)
	return err
}

// rollbackErrorCodes are the errors that can roll back a whole transaction on MySQL and MariaDB. In
// order, they're for snapshot isolation, a lock wait timeout, too many locks, a deadlock, NOWAIT,
// and (the last two) a Group Replication conflict.
var rollbackErrorCodes = []int{1020, 1205, 1206, 1213, 3572, 1180, 3101}

const noSuchSavepointCode = 1305

// wroteAfterRollback reports whether the connection ran another statement after the one that caused
// a rollback. If it didn't, SHOW ERRORS still lists that statement's error.
func wroteAfterRollback(ctx context.Context, tx sqlconn.Tx, afterSavepointRollback bool) bool {
	wrote := true
	err := tx.Query(ctx, "SHOW ERRORS", nil, func(scan func(...any) error) error {
		var level, message string
		var code int
		err := scan(&level, &code, &message)
		if slices.Contains(rollbackErrorCodes, code) || afterSavepointRollback && code == noSuchSavepointCode {
			wrote = false
		}
		return err
	})
	return err == nil && wrote
}
