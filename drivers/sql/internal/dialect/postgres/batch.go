package idemsql

import (
	"context"
	"encoding/hex"
	"strconv"
	"strings"
)

// postgresMembers ends the query for the members of a batch. Both conditions are always true.
//
// The first makes the batch fail soon if a row is locked, so that only that member waits. The setting ends with the
// statement. The second makes the planner expect one row, or else it would keep a plan that scans a table that was small.
const postgresMembers = ` WHERE (SELECT set_config('lock_timeout', '50ms', true)) IS NOT NULL AND place + 0 = place`

// postgresClaims and postgresCompletions are stClaim and stComplete with an array for each parameter. A row begins with
// the place of its member, counted from 1.
//
//nolint:unqueryvet // the columns are named where the arrays are unnested
var (
	postgresClaims = `
WITH b AS MATERIALIZED (
	SELECT b.*, r.*, {now} AS n
	FROM unnest(CAST(:scope AS bytea[]), CAST(:id AS bytea[]), CAST(:token AS bytea[]), CAST(:format AS smallint[]),
		CAST(:guarantee AS smallint[]), CAST(:on_lapse AS smallint[]), CAST(:fingerprint AS bytea[]), CAST(:owner AS bytea[]),
		CAST(:lease AS bigint[]), ` + postgresLifeArrays + `) WITH ORDINALITY
		AS b (scope, id, token, format, guarantee, on_lapse, fingerprint, owner, lease, retention, tombstone, sign, keep, outcome, place)
	LEFT JOIN LATERAL (SELECT {record} FROM {table} AS t WHERE t.scope = b.scope AND t.id = b.id
		AND coalesce(octet_length(t.outcome), 0) <= {replay} LIMIT 1)
		AS r (numbers, old_token, old_fingerprint, old_owner, old_outcome) ON true` + postgresMembers + `),
i AS (
	INSERT INTO {table} (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
		fingerprint, owner, claimed_at, lease_end, retention, tombstone, purge_at, outcome)
	SELECT scope, id, format, 1, guarantee, on_lapse, token, n AS fence, n AS generation, 1, false,
		fingerprint, owner, n, n + lease, retention, tombstone, ` + memberPurgeAt(`n + lease`) + `, outcome
	FROM b WHERE numbers IS NULL ON CONFLICT (scope, id) DO NOTHING RETURNING scope, id)
SELECT place, CASE WHEN numbers IS NULL THEN n ELSE 0 END, numbers, old_token, old_fingerprint, old_owner, old_outcome
FROM b WHERE numbers IS NOT NULL OR (scope, id) IN (SELECT scope, id FROM i)`

	postgresCompletions = `
WITH b AS MATERIALIZED (
	SELECT *, {now} AS n
	FROM unnest(CAST(:scope AS bytea[]), CAST(:id AS bytea[]), CAST(:token AS bytea[]), CAST(:format AS smallint[]),
		CAST(:to AS smallint[]), ` + postgresLifeArrays + `) WITH ORDINALITY
		AS b (scope, id, token, format, state, retention, tombstone, sign, keep, outcome, place)` + postgresMembers + `)
UPDATE {table} AS t SET state = b.state, format = b.format, lease_end = NULL, ended_at = n,
	outcome = b.outcome, retention = b.retention, tombstone = b.tombstone,
	purge_at = CASE WHEN purge_at - n - keep BETWEEN 0 AND keep / 8 THEN purge_at ELSE ` + memberPurgeAt(`n`) + ` END
FROM b WHERE t.scope = b.scope AND t.id = b.id AND t.state = 1 AND t.token = b.token AND t.format <= b.format
RETURNING place, ended_at, ` + postgresNoRecord
)

const postgresLifeArrays = `CAST(:retention AS bigint[]), CAST(:tombstone AS bigint[]), CAST(:sign AS bigint[]), CAST(:keep AS bigint[]),
		CAST(:outcome AS bytea[])`

// memberPurgeAt is [purgeAt] with the columns of a member in place of parameters.
func memberPurgeAt(end string) string { return strings.ReplaceAll(purgeAt(end), ":", "b.") }

func (s *Store) withArrays(template string) sharedStatement {
	st := s.dialect.compile(template, &s.config)
	return func(ctx context.Context, c *batchConn, requests []*request) error {
		values := make([]any, len(st.order))
		var text []byte
		for i, p := range st.order {
			text = appendArray(text[:0], requests, p)
			values[i] = string(text)
		}

		return s.queryAnswers(ctx, c, st.sql, values, requests)
	}
}

// appendArray appends the values of a parameter as the text of an array, which every Go driver can send.
func appendArray(text []byte, requests []*request, p param) []byte {
	text = append(text, '{')
	for i, r := range requests {
		if i > 0 {
			text = append(text, ',')
		}
		switch v := r.args[p].(type) {
		case int64:
			text = strconv.AppendInt(text, v, 10)
		case []byte:
			text = hex.AppendEncode(append(text, `\\x`...), v)
		case nil:
			text = append(text, "NULL"...)
		}
	}
	return append(text, '}')
}
