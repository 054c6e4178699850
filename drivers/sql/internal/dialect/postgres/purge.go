package postgres

import "github.com/idem-go/idem/drivers/sql/internal/row"

// purgeSQL deletes expired rows by their ctid, which finds a row without an index. However, the
// same ctid occurs in every partition of a table, so it has to check each row that it finds:
//
//   - The row must have expired, or live records would be lost. IS TRUE keeps the server from
//     searching an index for that.
//   - The row must be one of those that it locked, or the purge would exceed its limit and wait for
//     other transactions. This takes a second search, which the server skips for an ordinary table.
//
// Read the plans before you simplify it. A join can scan the whole table, a table with an ON DELETE
// rule rejects WITH, and the view that Verify recommends has no tableoid.
const purgeSQL = `
DELETE FROM {table} WHERE ctid = ANY (ARRAY(SELECT ctid` + lockExpiredRowsSQL + `))
	AND (` + row.IsPurgeable + `) IS TRUE
	AND (` + hasUniqueCtidsSQL + ` OR ` + lockedKeysSQL + ` -> ` + keyAsTextSQL + ` IS NOT NULL)`

const (
	lockExpiredRowsSQL = ` FROM {table} WHERE ` + row.IsPurgeable + ` ORDER BY purge_at LIMIT :limit FOR UPDATE SKIP LOCKED`

	hasUniqueCtidsSQL = `(SELECT relkind = 'r' AND NOT relhassubclass FROM pg_class WHERE oid = CAST('{table}' AS regclass))`

	// lockedKeysSQL uses a JSON object as a set, which the server builds once and searches quickly.
	// It would search an array from the start for each row. With IN, it would count the subquery's
	// cost for every partition, and spend seconds on JIT compilation.
	lockedKeysSQL = `(SELECT jsonb_object_agg(` + keyAsTextSQL + `, TRUE) FROM (SELECT scope, id` + lockExpiredRowsSQL + `) AS expired)`
	keyAsTextSQL  = `CAST((scope, id) AS text)`
)
