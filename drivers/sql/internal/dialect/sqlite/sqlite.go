package idemsql

import (
	"time"

	"github.com/idem-go/idem/internal/failure"
)

const (
	// The clock has a precision of milliseconds, and shows the same time during a whole statement. SQLite reads it after
	// the statement has got its locks (https://www.sqlite.org/lang_datefunc.html).
	sqliteNow = `(CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000)`

	// sqliteUnchanged is true if the record has not changed since it was read.
	sqliteUnchanged = `scope = :scope AND id = :id AND fence = :fence AND state = :state AND coalesce(lease_end, ended_at) = :base
	AND {now} > :from AND {now} <= :until`

	// sqliteScope is the scope as the index of unfinished keys has it. In a table without that index, the cast keeps SQLite
	// from using the primary key, with which it would read all finished records of the scope.
	sqliteScope = `CAST(scope AS BLOB)`
)

// sqlite is SQLite 3.42 or later. A claim reads the record first, because each write has to
// wait for the only write lock of the file.
var sqlite = dialect{
	name: "sqlite", title: "SQLite", oldest: [2]int{3, 42},

	now:     sqliteNow,
	started: sqliteNow,
	unit:    time.Millisecond,
	numbers: `format || ' ' || state || ' ' || guarantee || ' ' || on_lapse || ' ' || fence || ' ' || generation || ' ' || attempt
	|| ' ' || took_over || ' ' || claimed_at || ' ' || coalesce(lease_end, '') || ' ' || coalesce(ended_at, '')
	|| ' ' || coalesce(retention, '') || ' ' || coalesce(tombstone, '') || ' ' || {time}`,
	numbered: "?",

	singleWriter: true,
	guard:        func() commitGuard { return new(sqliteGuard) },

	maxOutcome: 1_000_000_000 - 16<<10, // SQLITE_MAX_LENGTH limits the whole row: https://www.sqlite.org/limits.html
	kindOf:     failure.SQLite,
	settings:   sqliteSettings,

	schema:       "sqlite",
	migrateBegin: []string{`BEGIN IMMEDIATE`},
	migrateEnd:   []string{`COMMIT`},
	migrateUndo:  []string{`ROLLBACK`},
	versioned:    `SELECT count(*) FROM sqlite_master WHERE type = 'table' AND name = '{table}_version'`,
	addDueIndex:  `CREATE INDEX {table}_due ON {table} (` + sqliteScope + `, purge_at) WHERE purge_at < 0`,

	templates: [statementCount]string{
		stRead: `SELECT {record} FROM {table} WHERE scope = :scope AND id = :id`,

		stClaim: sqliteClaim, stClaimInside: sqliteClaim,

		stReadInside: `SELECT 0, {record} FROM {table} WHERE scope = :scope AND id = :id`,
		stTake: `
UPDATE {table} SET format = :format, state = 1, guarantee = :guarantee, on_lapse = :on_lapse, token = :token,
	fence = max(fence + 1, {now}),
	generation = CASE WHEN :fresh = 1 THEN max(fence + 1, {now}) ELSE generation END,
	attempt = CASE WHEN :fresh = 1 THEN 1 ELSE attempt + 1 END,
	took_over = :took_over, fingerprint = :fingerprint, owner = :owner,
	claimed_at = {now}, lease_end = {now} + :lease, ended_at = NULL,
	retention = :retention, tombstone = :tombstone, purge_at = ` + purgeAt(`{now} + :lease`) + `, outcome = :outcome
WHERE ` + sqliteUnchanged + `
RETURNING claimed_at`,

		// To avoid an index update, purge_at is left unchanged if that delays the purge by at most an eighth of :keep.
		stComplete: `
UPDATE {table} SET state = :to, format = :format, lease_end = NULL, ended_at = {now},
	outcome = :outcome,
	retention = :retention, tombstone = :tombstone,
	purge_at = CASE WHEN purge_at - {now} - :keep BETWEEN 0 AND :keep / 8 THEN purge_at ELSE ` + purgeAt(`{now}`) + ` END
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND format <= :format
RETURNING ended_at`,

		stRelease: `
UPDATE {table} SET state = 5, lease_end = NULL, ended_at = {now},
	retention = :retention, attempt = attempt - :uncounted, ` + keepOnlyMarks + `, purge_at = {now} + :keep
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND ` + hasNoInput + `
RETURNING ended_at`,

		stRenew: `
UPDATE {table} SET lease_end = max(lease_end, {now} + :lease), purge_at = ` + renewedPurgeAt(`max(lease_end, {now} + :lease)`, `max`) + `
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND lease_end IS NOT NULL
RETURNING lease_end - {now}`,

		stResolve: `
UPDATE {table} SET state = :to, format = :format, token = :token, outcome = :outcome, lease_end = NULL, ended_at = coalesce(:ended, {now}),
	retention = :retention, tombstone = :tombstone, purge_at = ` + purgeAt(`coalesce(:ended, {now})`) + `,
	attempt = attempt - :uncounted, fence = fence + :raise
WHERE ` + sqliteUnchanged + `
RETURNING ended_at`,

		stPurge: `DELETE FROM {table} WHERE rowid IN (SELECT rowid FROM {table} WHERE ` + isPurgeable + ` ORDER BY purge_at LIMIT :limit)`,

		stSchedule: insertScheduled + `
VALUES (:scope, :id, :format, 5, :guarantee, :on_lapse, :token, {now}, {now}, 0, 0, :fingerprint, {now}, {now}, :tombstone, -{now}, :outcome)
ON CONFLICT (scope, id) DO NOTHING RETURNING claimed_at`,

		stLink: insertLink + `ON CONFLICT (scope, id) DO UPDATE SET outcome = excluded.outcome`,

		stList: `SELECT scope, id, {head} FROM {table} WHERE (scope, id) > (:scope, :id) ORDER BY scope, id LIMIT :limit`,

		stCount: countToResume + ` AND ` + sqliteScope + ` = :scope`,
		stUnfinished: `SELECT ` + dueAt + `, scope, id, {record} FROM {table} WHERE ` + isDueFrom + ` AND ` + sqliteScope + ` = :scope
ORDER BY ` + longestUnfinishedFirst + ` LIMIT :limit`,

		stHasDueIndex: `SELECT count(*) FROM sqlite_master WHERE type = 'index' AND name = '{table}_due'`,

		stPostpone: `
UPDATE {table} SET purge_at = ` + purgeAt(`{now}`) + `
WHERE scope = :scope AND id = :id AND fence = :fence AND format <= :format AND ` + isUnfinished + `
RETURNING claimed_at`,
	},
}

var sqliteClaim = `
INSERT INTO {table} (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
	fingerprint, owner, claimed_at, lease_end, retention, tombstone, purge_at, outcome)
VALUES (:scope, :id, :format, 1, :guarantee, :on_lapse, :token, {now}, {now}, 1, 0,
	:fingerprint, :owner, {now}, {now} + :lease, :retention, :tombstone, ` + purgeAt(`{now} + :lease`) + `, :outcome)
ON CONFLICT (scope, id) DO NOTHING
RETURNING claimed_at`
