package idemsql

import (
	"math"
	"time"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/failure"
)

// mysqlSchema names the schema that MySQL and MariaDB share.
const mysqlSchema = "mysql"

// mysql is MySQL 8.0 or later.
//
// MySQL has no RETURNING. A write can return only one number, which it sets with LAST_INSERT_ID(expr). The number is 0
// if no row was changed (https://dev.mysql.com/doc/refman/8.4/en/information-functions.html#function_last-insert-id).
// So a claim that finds a record has to read it with another statement. Such a claim writes neither to the redo log nor
// to the binary log.
//
// In an UPDATE the assignments are made from left to right, so the later ones use the
// columns that the earlier ones have set.
var mysql = dialect{
	name: "mysql", title: "MySQL", oldest: [2]int{8, 0},

	// UTC_TIMESTAMP is the time at which the statement began. SYSDATE is the current time, which is later if the
	// statement has waited for a lock. SYSDATE is a local time, and jumps when summer time begins or ends. MOD removes
	// the jump.
	now:     `(` + mysqlStarted + ` + MOD(GREATEST(TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6)), 0), 1800000000))`,
	started: mysqlStarted,
	unit:    time.Microsecond,
	numbers: `CONCAT_WS(' ', format, state, guarantee, on_lapse, fence, generation, attempt, took_over, claimed_at,
	COALESCE(lease_end, ''), COALESCE(ended_at, ''), COALESCE(retention, ''), COALESCE(tombstone, ''), {time})`,

	insertIDs: true,
	lockOf:    lockName,
	guard:     func() commitGuard { return mysqlGuard{} },
	inBatches: &mysqlShortWaits,

	maxOutcome: min(1<<32-1, math.MaxInt), // the limit of a LONGBLOB; max_allowed_packet is lower
	kindOf:     failure.MySQL,
	settings:   mysqlSettings,

	server: sqlconn.MySQL,

	schema:      mysqlSchema,
	migrateLock: `SELECT GET_LOCK(` + mysqlMigration + `, 60)`,
	migrateEnd:  []string{`DO RELEASE_LOCK(` + mysqlMigration + `)`},
	migrateUndo: []string{`DO RELEASE_LOCK(` + mysqlMigration + `)`},
	versioned: `SELECT count(*) FROM information_schema.tables
	WHERE table_schema = DATABASE() AND table_name = '{table}_version'`,
	addDueIndex: `CREATE INDEX {table}_due ON {table} (scope, purge_at) ALGORITHM = INPLACE LOCK = NONE`,

	templates: [statementCount]string{
		stRead: `SELECT {record} FROM {table} WHERE scope = :scope AND id = :id`,

		stClaim: mysqlInsert + `ON DUPLICATE KEY UPDATE fence = {table}.fence + LAST_INSERT_ID(0)`,

		// The lock belongs to the connection, see mysqlGuard. All databases of a server share their locks, so the name
		// contains the database. Lock names are limited to 64 characters.
		stClaimInside: mysqlInsert + `
WHERE (:mark IS NULL OR GET_LOCK(CONCAT('idem:', :mark), 0) IS NOT NULL)
	AND (:lock IS NULL OR GET_LOCK(CONCAT('idem:', LEFT(SHA2(CONCAT(DATABASE(), :lock), 256), 56)), 0) = 1 OR LAST_INSERT_ID(1) = 0)
ON DUPLICATE KEY UPDATE fence = {table}.fence + LAST_INSERT_ID(0)`,

		// Without the lock, the read could return an outdated record from the transaction's snapshot.
		stReadInside: `SELECT 0, {record} FROM {table} WHERE scope = :scope AND id = :id LOCK IN SHARE MODE`,

		stTake: `
UPDATE {table} SET claimed_at = LAST_INSERT_ID({now}), lease_end = claimed_at + :lease, ended_at = NULL,
	format = :format, state = 1, guarantee = :guarantee, on_lapse = :on_lapse, token = :token,
	fence = GREATEST(fence + 1, claimed_at), generation = IF(:fresh = 1, fence, generation),
	attempt = IF(:fresh = 1, 1, attempt + 1), took_over = :took_over, fingerprint = :fingerprint, owner = :owner,
	retention = :retention, tombstone = :tombstone, purge_at = ` + purgeAt(`lease_end`) + `, outcome = :outcome
WHERE ` + mysqlUnchanged,

		// To avoid an index update, purge_at is left unchanged if that delays the purge by at most an eighth of :keep.
		stComplete: `
UPDATE {table} SET ended_at = LAST_INSERT_ID({now}),
	purge_at = IF(purge_at - ended_at - :keep BETWEEN 0 AND :keep DIV 8, purge_at, ` + purgeAt(`ended_at`) + `),
	state = :to, format = :format, outcome = :outcome, lease_end = NULL,
	retention = :retention, tombstone = :tombstone
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND format <= :format`,

		stRelease: `
UPDATE {table} SET ended_at = LAST_INSERT_ID({now}), purge_at = ended_at + :keep,
	state = 5, lease_end = NULL, retention = :retention, attempt = attempt - :uncounted, ` + keepOnlyMarks + `
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND ` + hasNoInput,

		// attempt does not change: its expression only returns what is left of the lease.
		stRenew: `
UPDATE {table} SET lease_end = GREATEST(lease_end, {now} + :lease),
	purge_at = ` + renewedPurgeAt(`lease_end`, `GREATEST`) + `,
	attempt = attempt + 0 * LAST_INSERT_ID(GREATEST(lease_end - {now}, 1))
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND lease_end IS NOT NULL`,

		stResolve: `
UPDATE {table} SET ended_at = LAST_INSERT_ID(coalesce(:ended, {now})), purge_at = ` + purgeAt(`ended_at`) + `,
	format = :format, token = :token, outcome = :outcome,
	retention = :retention, tombstone = :tombstone, state = :to, lease_end = NULL,
	attempt = attempt - :uncounted, fence = fence + :raise
WHERE ` + mysqlUnchanged,

		// SKIP LOCKED, because a purge must not wait for transactions that have claimed a record. STRAIGHT_JOIN, because
		// otherwise the server may read the whole table.
		stPurge: `
DELETE /*+ SET_VAR(sql_safe_updates = 0) */ t
FROM (SELECT scope, id FROM {table} WHERE ` + isPurgeable + ` ORDER BY purge_at LIMIT :limit FOR UPDATE SKIP LOCKED) AS d
STRAIGHT_JOIN {table} AS t ON t.scope = d.scope AND t.id = d.id`,

		stSchedule: insertScheduled + `
SELECT :scope, :id, :format, 5, :guarantee, :on_lapse, :token, LAST_INSERT_ID(n), n, 0, FALSE, :fingerprint, n, c.n, :tombstone, -n, :outcome
FROM (SELECT {started} AS n) AS c
ON DUPLICATE KEY UPDATE fence = {table}.fence + LAST_INSERT_ID(0)`,

		stLink: insertLink + `ON DUPLICATE KEY UPDATE outcome = :outcome`,

		stList: `SELECT scope, id, {head} FROM {table} WHERE scope > :scope OR scope = :scope AND id > :id ORDER BY scope, id LIMIT :limit`,

		stCount: countToResume + ` AND scope = :scope`,

		// With the primary key, the server would read all finished records of the scope.
		stUnfinished: `SELECT ` + dueAt + `, scope, id, {record} FROM {table} IGNORE INDEX (PRIMARY) WHERE ` + isDueFrom + ` AND scope = :scope
ORDER BY ` + longestUnfinishedFirst + ` LIMIT :limit`,

		// Left to itself, MariaDB may use only the scope in that index, and read the finished records too.
		stUnfinishedByIndex: `SELECT ` + dueAt + `, scope, id, {record} FROM {table} FORCE INDEX ({table}_due) WHERE ` + isDueFrom + `
AND scope = :scope ORDER BY ` + longestUnfinishedFirst + ` LIMIT :limit`,
		stHasDueIndex: `SELECT count(*) FROM information_schema.statistics
WHERE table_schema = DATABASE() AND table_name = '{table}' AND index_name = '{table}_due'`,

		stPostpone: `
UPDATE (
	SELECT scope, id FROM {table} FORCE INDEX (PRIMARY)
	WHERE scope = :scope AND id = :id AND fence = :fence AND format <= :format AND ` + isUnfinished + ` LIMIT 1 FOR UPDATE SKIP LOCKED) AS d
STRAIGHT_JOIN {table} AS t ON t.scope = d.scope AND t.id = d.id
SET t.purge_at = ` + purgeAt(`CAST(LAST_INSERT_ID({now}) AS SIGNED)`),
	},
}

// mariadb is MariaDB 10.6 or later. It supports INSERT … RETURNING, so a claim also returns the existing record.
var mariadb = func() dialect {
	d := mysql
	d.name, d.title, d.oldest = "mariadb", "MariaDB", [2]int{10, 6}
	d.answers = true
	d.inBatches = nil
	d.templates[stPurge] = `SET STATEMENT sql_safe_updates = 0 FOR` + d.templates[stPurge] // MariaDB ignores the hint
	d.templates[stClaim] = `
INSERT INTO {table} (` + mysqlColumns + `)
VALUES ` + mariadbValues + `
ON DUPLICATE KEY UPDATE fence = {table}.fence
RETURNING IF(claimed_at = {started} AND token = :token, claimed_at, 0), {record}`
	return d
}()

const (
	mysqlStarted   = `TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))`
	mysqlMigration = `CONCAT('idem:', LEFT(SHA2(CONCAT(DATABASE(), '.{table}'), 256), 56))`
	mysqlColumns   = `scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
	fingerprint, owner, claimed_at, lease_end, retention, tombstone, purge_at, outcome`

	// mysqlUnchanged is true if the record has not changed since it was read.
	mysqlUnchanged = `scope = :scope AND id = :id AND fence = :fence AND state = :state AND COALESCE(lease_end, ended_at) = :base
	AND {now} > :from AND {now} <= :until`
)

var mysqlInsert = `
INSERT INTO {table} (` + mysqlColumns + `)
SELECT :scope, :id, :format, 1, :guarantee, :on_lapse, :token, LAST_INSERT_ID(n), n, 1, 0,
	:fingerprint, :owner, n, n + :lease, :retention, :tombstone, ` + purgeAt(`n + :lease`) + `, :outcome
FROM (SELECT {now} AS n) AS c
`

var mariadbValues = `(:scope, :id, :format, 1, :guarantee, :on_lapse, :token, {started}, {started}, 1, 0,
	:fingerprint, :owner, {started}, {started} + :lease, :retention, :tombstone, ` + purgeAt(`{started} + :lease`) + `, :outcome)`
