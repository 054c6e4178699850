package differential

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/idem-go/idem/internal/testenv"
)

// HasLockWait reports whether a transaction waits for a lock on a table whose name begins with
// prefix.
func HasLockWait(ctx context.Context, db *sql.DB, server testenv.Name, prefix string) (waits bool, err error) {
	if server == testenv.MariaDB {
		return hasMariaDBLockWait(ctx, db, prefix)
	}

	query := "SELECT count(*) > 0 FROM performance_schema.data_locks WHERE lock_status = 'WAITING' AND INSTR(object_name, ?) = 1"
	if server == testenv.Postgres {
		query = "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND strpos(query, $1) > 0"
	}
	err = db.QueryRowContext(ctx, query, prefix).Scan(&waits)
	return waits, err
}

// hasMariaDBLockWait reads InnoDB's status, because the lock tables in information_schema aren't
// refreshed while anyone polls them.
func hasMariaDBLockWait(ctx context.Context, db *sql.DB, prefix string) (bool, error) {
	var engine, name, status string
	if err := db.QueryRowContext(ctx, "SHOW ENGINE INNODB STATUS").Scan(&engine, &name, &status); err != nil {
		return false, err
	}
	transactions := strings.Split(status, "\n---TRANSACTION")[1:]
	return slices.ContainsFunc(transactions, func(tx string) bool {
		return strings.Contains(tx, "\nLOCK WAIT") && strings.Contains(tx, prefix)
	}), nil
}
