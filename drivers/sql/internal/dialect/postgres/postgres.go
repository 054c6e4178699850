package idemsql

import (
	"strings"
	"time"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/failure"
)

// postgres is PostgreSQL 13 or later.
//
// A claim is one statement, which either inserts the record or returns the one that exists. In the second case it
// changes nothing: it takes no transaction ID, writes no WAL and locks no row
// (https://www.postgresql.org/docs/current/sql-insert.html#SQL-ON-CONFLICT). If another claim commits at the same
// moment, the statement returns no row.
//
// The clock is clock_timestamp(), because now() returns the beginning of the transaction.
var postgres = dialect{
	name: "postgres", title: "PostgreSQL", oldest: [2]int{13, 0},

	// A double is exact to about a microsecond. date_part returns a double, and is faster than extract, which returns a
	// numeric.
	now:     `CAST(date_part('epoch', clock_timestamp()) * 1000000 AS bigint)`,
	started: `CAST(date_part('epoch', statement_timestamp()) * 1000000 AS bigint)`,
	unit:    time.Microsecond,
	numbers: `concat(format, ' ', state, ' ', guarantee, ' ', on_lapse, ' ', fence, ' ', generation, ' ', attempt, ' ', CAST(took_over AS int),
	' ', claimed_at, ' ', lease_end, ' ', ended_at, ' ', retention, ' ', tombstone, ' ', {time})`,
	numbered: "$",

	answers: true, answersInside: true,
	lockOf: lockNumber, lockEndsWithTx: true,

	maxOutcome: 1<<30 - 1<<20, // a field has at most 1 GB: https://www.postgresql.org/docs/current/limits.html
	kindOf:     failure.Postgres,
	settings:   postgresSettings,

	server: sqlconn.Postgres,

	schema: "postgres",
	// At a stricter level, the snapshot would be older than the wait for the lock.
	migrateBegin: []string{`BEGIN ISOLATION LEVEL READ COMMITTED`, `SELECT pg_advisory_xact_lock(hashtext('idem migrate {table}'))`},
	migrateEnd:   []string{`COMMIT`},
	migrateUndo:  []string{`ROLLBACK`},
	versioned:    `SELECT count(*) FROM pg_class WHERE oid = to_regclass('{table}_version')`,
	addDueIndex:  `CREATE INDEX CONCURRENTLY {table}_due ON {table} (scope, (` + dueAt + `)) WHERE ` + dueAt + ` > 0`,

	templates: [statementCount]string{
		stRead: `SELECT {record} FROM {table} WHERE scope = :scope AND id = :id`,

		stClaim: `
WITH i AS (` + postgresInsert + ` FROM (SELECT {now} AS n OFFSET 0) AS c ON CONFLICT (scope, id) DO NOTHING RETURNING claimed_at)
SELECT claimed_at, ` + postgresNoRecord + ` FROM i
UNION ALL SELECT 0, {record} FROM {table} WHERE scope = :scope AND id = :id AND NOT EXISTS (SELECT FROM i)`,

		stClaimInside: `
WITH i AS (` + postgresInsert + `
	FROM (
		SELECT {now} AS n FROM (SELECT ` + postgresLock + ` AS got, ` + postgresIdle + `,
			pg_try_advisory_xact_lock(CAST(:mark AS bigint)) OFFSET 0) AS l WHERE got OFFSET 0) AS c
	ON CONFLICT (scope, id) DO NOTHING RETURNING claimed_at)
SELECT claimed_at, ` + postgresNoRecord + `, ` + postgresClaimSite + ` FROM i
UNION ALL SELECT 0, {record}, ` + postgresClaimSite + ` FROM {table} WHERE scope = :scope AND id = :id AND NOT EXISTS (SELECT FROM i)`,

		stReadInside: `
WITH l AS MATERIALIZED (SELECT ` + postgresLock + ` AS got)
SELECT 1, ` + postgresNoRecord + ` FROM l WHERE NOT got
UNION ALL SELECT 0, {record} FROM {table}, l WHERE got AND scope = :scope AND id = :id`,

		stLocate: `
WITH p AS MATERIALIZED (SELECT to_regclass('{unqualified}') AS found, CAST('{table}' AS regclass) AS home)
SELECT CASE WHEN found IS NULL THEN 1 ELSE 2 END, ` + postgresNoRecord + ` FROM p WHERE found IS DISTINCT FROM home
UNION ALL SELECT 0, {record} FROM {table}, p WHERE found = home AND scope = :scope AND id = :id`,

		// The statement reads the clock after it has locked the row, because it may have to wait for the lock.
		stTake: `
WITH l AS MATERIALIZED (SELECT scope, id FROM {table} WHERE ` + postgresUnchanged + ` FOR UPDATE),
c AS MATERIALIZED (SELECT {now} AS n, l.* FROM l)
UPDATE {table} AS t SET format = CAST(:format AS smallint), state = 1, guarantee = :guarantee, on_lapse = :on_lapse, token = :token,
	fence = greatest(fence + 1, n),
	generation = CASE WHEN CAST(:fresh AS bigint) = 1 THEN greatest(fence + 1, n) ELSE generation END,
	attempt = CASE WHEN CAST(:fresh AS bigint) = 1 THEN 1 ELSE attempt + 1 END,
	took_over = CAST(:took_over AS bigint) = 1, fingerprint = :fingerprint, owner = :owner,
	claimed_at = n, lease_end = n + :lease, ended_at = NULL,
	retention = :retention, tombstone = :tombstone, purge_at = ` + postgresPurgeAt(`n + :lease`) + `, outcome = :outcome
FROM c WHERE t.scope = c.scope AND t.id = c.id AND n > :from AND n <= :until
RETURNING claimed_at`,

		stComplete: postgresComplete,

		// Plain SQL cannot raise an error, except by a cast that fails.
		stCompleteOrFail: `
WITH u (n) AS (` + postgresComplete + `)
SELECT CAST(coalesce(CAST(max(n) AS text), 'idem: the transaction has lost its claim') AS bigint) FROM u`,

		stRelease: `
UPDATE {table} SET state = 5, lease_end = NULL, ended_at = {now},
	retention = :retention, attempt = attempt - :uncounted, ` + keepOnlyMarks + `, purge_at = {now} + :keep
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND ` + hasNoInput + `
RETURNING ended_at`,

		stRenew: `
UPDATE {table} SET lease_end = greatest(lease_end, {now} + :lease),
	purge_at = ` + renewedPurgeAt(`greatest(lease_end, {now} + :lease)`, `greatest`) + `
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND lease_end IS NOT NULL
RETURNING lease_end - {now}`,

		stResolve: `
UPDATE {table} SET state = CAST(:to AS smallint), format = :format, token = :token, outcome = :outcome, lease_end = NULL,
	ended_at = coalesce(:ended, {now}),
	retention = :retention, tombstone = :tombstone, purge_at = ` + postgresPurgeAt(`coalesce(:ended, {now})`) + `,
	attempt = attempt - :uncounted, fence = fence + :raise
WHERE ` + postgresUnchanged + ` AND {now} > :from AND {now} <= :until
RETURNING ended_at`,

		stPurge: `
DELETE FROM {table} WHERE ctid = ANY (ARRAY(
	SELECT ctid FROM {table} WHERE ` + isPurgeable + ` ORDER BY purge_at LIMIT :limit FOR UPDATE SKIP LOCKED))`,

		stSchedule: insertScheduled + `
SELECT CAST(:scope AS bytea), CAST(:id AS bytea), CAST(:format AS smallint), 5, CAST(:guarantee AS smallint),
	CAST(:on_lapse AS smallint), CAST(:token AS bytea), {started}, {started}, 0, false,
	CAST(:fingerprint AS bytea), {started}, {started}, CAST(:tombstone AS bigint), -{started}, CAST(:outcome AS bytea)
ON CONFLICT (scope, id) DO NOTHING RETURNING claimed_at`,

		stLink: insertLink + `ON CONFLICT (scope, id) DO UPDATE SET outcome = excluded.outcome`,

		stList: `SELECT scope, id, {head} FROM {table} WHERE (scope, id) > (:scope, :id) ORDER BY scope, id LIMIT :limit`,

		stCount: countToResume + ` AND scope = :scope`,

		// The server runs only one half. Given a choice, it would take the index of purge_at whenever its statistics know only
		// one scope, so the first half has expressions that only the other index has. It also hides the limit, so that the server
		// never prefers to sort what it takes for a few rows.
		stUnfinished: `
(SELECT ` + dueAt + `, scope, id, {record} FROM {table}
	WHERE (` + postgresHasDueIndex + `) > 0 AND scope = :scope AND ` + dueAt + ` > 0 AND ` + dueAt + ` BETWEEN -CAST(:until AS bigint) AND {started}
	ORDER BY 1 LIMIT (SELECT CAST(:limit AS bigint)))
UNION ALL
(SELECT ` + dueAt + `, scope, id, {record} FROM {table}
	WHERE (` + postgresHasDueIndex + `) = 0 AND scope = :scope AND ` + isDueFrom + `
	ORDER BY ` + longestUnfinishedFirst + ` LIMIT :limit)`,

		stHasDueIndex: postgresHasDueIndex,

		stPostpone: `
UPDATE {table} SET purge_at = ` + postgresPurgeAt(`{now}`) + `
WHERE scope = :scope AND id = :id AND EXISTS (
	SELECT FROM {table} WHERE scope = :scope AND id = :id AND fence = :fence AND format <= :format AND +` + isUnfinished + `
	FOR UPDATE SKIP LOCKED)
RETURNING claimed_at`, // the plus keeps the server from searching an index of purge_at
	},
}

const (
	postgresHasDueIndex = `SELECT count(*) FROM pg_index WHERE indexrelid = to_regclass('{table}_due') AND indisvalid`

	// postgresIdle sets how long the transaction may be idle, unless the server already has a limit. Without a limit, the
	// transaction of a client that has disappeared would lock its key until the server notices.
	postgresIdle = `CASE WHEN CAST(:idle AS text) IS NOT NULL AND current_setting('idle_in_transaction_session_timeout') = '0'
	THEN set_config('idle_in_transaction_session_timeout', CAST(:idle AS text), true) END`

	// postgresLock locks a key without waiting. All schemas of a database share their locks, so the number of the lock
	// depends on the schema.
	postgresLock = `pg_try_advisory_xact_lock(CAST(:lock AS bigint) # hashtext(current_schema()))`

	// postgresClaimSite are the columns of a [claimSite].
	postgresClaimSite = `(pg_identify_object(CAST('pg_catalog.pg_class' AS regclass), CAST('{table}' AS regclass), 0)).schema, ` + postgresPath
	postgresPath      = `CAST(current_schemas(FALSE) AS text)`

	postgresNoRecord = `CAST('' AS text), CAST('' AS bytea), CAST(NULL AS bytea), CAST(NULL AS bytea), CAST(NULL AS bytea)`

	// postgresUnchanged is true if the record has not changed since it was read.
	postgresUnchanged = `scope = :scope AND id = :id AND fence = :fence AND state = :state AND coalesce(lease_end, ended_at) = :base`
)

var postgresInsert = `
INSERT INTO {table} (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
	fingerprint, owner, claimed_at, lease_end, retention, tombstone, purge_at, outcome)
SELECT CAST(:scope AS bytea), CAST(:id AS bytea), CAST(:format AS smallint), 1, CAST(:guarantee AS smallint),
	CAST(:on_lapse AS smallint), CAST(:token AS bytea), n AS fence, n AS generation, 1, false, CAST(:fingerprint AS bytea), CAST(:owner AS bytea),
	n, n + CAST(:lease AS bigint), CAST(:retention AS bigint), CAST(:tombstone AS bigint),
	` + postgresPurgeAt(`n + CAST(:lease AS bigint)`) + `, CAST(:outcome AS bytea)`

// postgresComplete leaves purge_at unchanged if that delays the purge by at most an eighth of :keep, to avoid an index update.
// cmin counts the earlier statements of the transaction that have written or locked rows. If all of them are the store's
// own, the time is negated.
var postgresComplete = `
UPDATE {table} SET state = CAST(:to AS smallint), format = :format, lease_end = NULL, ended_at = {now},
	outcome = :outcome,
	retention = :retention, tombstone = :tombstone,
	purge_at = CASE WHEN purge_at - {now} - :keep BETWEEN 0 AND CAST(:keep AS bigint) / 8 THEN purge_at ELSE ` + postgresPurgeAt(`{now}`) + ` END
WHERE scope = :scope AND id = :id AND state = 1 AND token = :token AND format <= :format
RETURNING CASE WHEN CAST(CAST(cmin AS text) AS bigint) = :writes THEN -ended_at ELSE ended_at END`

// postgresPurgeAt is [purgeAt] with the types of the parameters, which the server cannot always infer.
func postgresPurgeAt(end string) string {
	return strings.NewReplacer(":sign", "CAST(:sign AS bigint)", ":keep", "CAST(:keep AS bigint)").Replace(purgeAt(end))
}
