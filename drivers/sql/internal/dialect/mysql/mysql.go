// Package mysql is the dialect of MySQL, and that of MariaDB, which differs from it in a few statements.
package mysql

import (
	"embed"
	"encoding/hex"
	"math"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/failure"
)

// Dialect is MySQL 8.0 or later.
var Dialect = dialect.Dialect{
	Name: "mysql", Title: "MySQL",

	VersionQuery: `SELECT version()`,
	Recognises:   recognisesVersion,
	MinVersion:   [2]int{8, 0},

	// UTC_TIMESTAMP is the time at which the statement began. SYSDATE is the current time, which is later if the
	// statement has waited for a lock. SYSDATE is a local time, and jumps when summer time begins or ends. MOD removes
	// the jump.
	Now:     `(` + statementStartSQL + ` + MOD(GREATEST(TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6)), 0), 1800000000))`,
	Started: statementStartSQL,
	Unit:    time.Microsecond,
	NumericColumns: `CONCAT_WS(' ', format, state, guarantee, on_lapse, fence, generation, attempt, took_over, claimed_at,
	COALESCE(lease_end, ''), COALESCE(ended_at, ''), COALESCE(retention, ''), COALESCE(tombstone, ''), {time})`,

	PlainReadTakesSnapshot: true,

	Templates:          templates,
	ReturnsViaInsertID: true,
	LockOf:             lockName,
	NewGuard:           func() dialect.Guard { return autocommitGuard{} },
	WroteAfterRollback: wroteAfterRollback,
	Batches:            newMySQLBatches,
	BatchSetting:       &shortRowLockWait,

	Server: sessionMonitor{},

	MaxOutcome:   min(1<<32-1, math.MaxInt), // the limit of a LONGBLOB; max_allowed_packet is lower
	ReadSettings: readSettings,
	Verify:       verify,
	KindOf:       failure.MySQL,

	Schema: dialect.Schema{
		Files: schemaFiles,
		Lock:  `SELECT GET_LOCK(` + migrationLockNameSQL + `, 60)`,
		End:   []string{unlockMigrationSQL},
		Undo:  []string{unlockMigrationSQL},
		HasVersionTable: `SELECT count(*) FROM information_schema.tables
	WHERE table_schema = DATABASE() AND table_name = '{table}_version'`,
		Columns: `SELECT column_name FROM information_schema.columns
		WHERE table_schema = DATABASE() AND table_name = '{table}' ORDER BY ordinal_position` + dialect.AllRows,
		AddDueIndex: `SET SESSION ` + shortMetadataLockWait + `; ` + addDueIndexSQL,
		OwnerType:   "VARBINARY(128)",
	},
}

// The index needs the metadata lock of the table for a moment. While it waits for that behind an open transaction, all calls
// wait behind it, by default for a day or a year.
const (
	addDueIndexSQL        = `CREATE INDEX {table}_due ON {table} (scope, purge_at) ALGORITHM = INPLACE LOCK = NONE`
	shortMetadataLockWait = `lock_wait_timeout = 5`
)

// unlockMigrationSQL is a SELECT, because DO releases nothing on Vitess.
const unlockMigrationSQL = `SELECT RELEASE_LOCK(` + migrationLockNameSQL + `)`

//go:embed schema
var schemaFiles embed.FS

// recognisesVersion accepts every version string that names no other server, because MySQL's version string is only a number.
func recognisesVersion(version string) (bool, error) {
	if strings.Contains(version, "TiDB") {
		return false, dialect.Unfit("unsupported server TiDB (%s): LAST_INSERT_ID(expr) and SYSDATE differ from MySQL's, "+
			"so it would grant several claims on one key; %s", version, dialect.UseASupportedServer)
	}
	return !isVitess(version), nil
}

// lockName returns the key-specific part of a MySQL lock name.
func lockName(table string, k driver.Key) any {
	sum := dialect.LockSum(table, k)
	return hex.EncodeToString(sum[:])
}
