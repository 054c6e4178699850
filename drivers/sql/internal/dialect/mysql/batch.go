package idemsql

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// In these statements, {members} is a table with a row for each member of the batch, and a :parameter is a column of
// that table. The order of joins and the index are fixed, because a scan would lock the rows of other keys.
const (
	mysqlOwnRow = ` STRAIGHT_JOIN {table} AS t FORCE INDEX (PRIMARY) ON t.scope = :scope AND t.id = :id`
	mysqlHeld   = ` WHERE t.state = 1 AND t.token = :token AND t.format <= :format`

	// mysqlShortRecord is {record} with enough of the outcome to see whether it is above maxBatchedReplay.
	mysqlShortRecord = `{numbers}, token, fingerprint, owner, LEFT(outcome, {replay} + 1)`

	// mysqlReads fails at once if a row is locked, even one that is not committed yet.
	mysqlReads = `SELECT place, 0, ` + mysqlShortRecord + ` FROM {members}` + mysqlOwnRow + ` FOR SHARE OF t NOWAIT`

	// mysqlCompleted returns the time at which each member's token has completed its key.
	mysqlCompleted = `SELECT place, ended_at, {numbers}, token, fingerprint, owner, NULL FROM {members}` + mysqlOwnRow + `
WHERE t.state = :to AND t.token = :token`
)

var (
	// mysqlInserts creates all records, or fails.
	mysqlInserts = `
INSERT INTO {table} (` + mysqlColumns + `)
SELECT :scope, :id, :format, 1, :guarantee, :on_lapse, :token, LAST_INSERT_ID({started}), {started}, 1, 0,
	:fingerprint, :owner, {started}, {started} + :lease, :retention, :tombstone, ` + purgeAt(`{started} + :lease`) + `, :outcome
FROM {members}`

	// With several tables, the order of assignments is not defined. So none uses the result of another.
	mysqlSetOutcome = `
SET ended_at = LAST_INSERT_ID({started}),
	purge_at = IF(purge_at - {started} - :keep BETWEEN 0 AND :keep DIV 8, purge_at, ` + purgeAt(`{started}`) + `),
	state = :to, format = :format, outcome = :outcome, lease_end = NULL, retention = :retention, tombstone = :tombstone`

	//nolint:unqueryvet // the columns are those of {members}
	mysqlCompletions = `
UPDATE /*+ SET_VAR(sql_safe_updates = 0) NO_MERGE(b) */
	(SELECT b.* FROM {members}` + mysqlOwnRow + ` FOR UPDATE OF t SKIP LOCKED) AS b` + mysqlOwnRow + mysqlSetOutcome + mysqlHeld

	mariadbClaims = `SET STATEMENT innodb_lock_wait_timeout = 0 FOR` + mysqlInserts + `
ON DUPLICATE KEY UPDATE fence = {table}.fence RETURNING scope, id, ` + mysqlShortRecord

	mariadbCompletions = `SET STATEMENT innodb_lock_wait_timeout = 0, sql_safe_updates = 0 FOR
UPDATE {members}` + mysqlOwnRow + mysqlSetOutcome + mysqlHeld
)

// mysqlShortWaits limits the waits that MySQL's batches cannot refuse: for a locked gap of an index, and for a row that
// was inserted after mysqlReads. MySQL has no shorter limit, and none for a single statement.
var mysqlShortWaits = sqlconn.Setting{
	On:  `SET @idem_lock_wait = @@SESSION.innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1`,
	Off: `SET SESSION innodb_lock_wait_timeout = @idem_lock_wait, @idem_lock_wait = NULL`,
}

// readThenInsert claims keys on MySQL, whose INSERT can neither return records nor refuse to wait.
func (s *Store) readThenInsert() sharedStatement {
	reads := s.compileForMembers(mysqlReads)
	inserts := s.compileForMembers(mysqlInserts)

	return func(ctx context.Context, c *batchConn, requests []*request) error {
		if err := s.queryAnswers(ctx, c, reads.sql, reads.bindMembers(requests), requests); err != nil {
			return err
		}
		absent := slices.DeleteFunc(slices.Clone(requests), (*request).answered)
		if len(absent) == 0 {
			return nil
		}

		at, _, err := inserts.writeMembers(ctx, c, absent)
		for _, r := range absent {
			r.at = at
		}
		return err
	}
}

// insertReturning claims keys on MariaDB.
func (s *Store) insertReturning() sharedStatement {
	claims := s.compileForMembers(mariadbClaims)

	return func(ctx context.Context, c *batchConn, requests []*request) error {
		return c.Statements(true).Query(ctx, claims.sql, claims.bindMembers(requests), s.withKeys(func(k driver.Key, found *record) {
			i, ok := slices.BinarySearchFunc(requests, k, byKey)
			if !ok {
				return
			}

			r := requests[i]
			if token, _ := r.args[pToken].([]byte); found.claimedAt == found.now && bytes.Equal(found.token, token) {
				r.at = found.claimedAt
			} else {
				r.existing = found
			}
		}))
	}
}

// updateAndCount completes keys. An UPDATE only says how many rows it has changed. If some are missing, a second
// statement finds out which.
func (s *Store) updateAndCount(template string) sharedStatement {
	completions := s.compileForMembers(template)
	completed := s.compileForMembers(mysqlCompleted)

	return func(ctx context.Context, c *batchConn, requests []*request) error {
		at, changed, err := completions.writeMembers(ctx, c, requests)
		if err != nil || changed == 0 {
			return err
		}
		if changed == int64(len(requests)) {
			for _, r := range requests {
				r.at = at
			}
			return nil
		}

		if s.queryAnswers(ctx, c, completed.sql, completed.bindMembers(requests), requests) != nil {
			return driver.ErrUnknown // whatever the error says, the UPDATE was committed
		}
		for _, r := range requests {
			if r.at != at {
				r.at = 0
			}
		}
		return nil
	}
}

// membersStatement has one argument: a JSON array with an object for each member. So its text is the same for all
// batches, and contains no data.
type membersStatement struct {
	sql    string
	fields []param
}

// binaryParams are sent as hexadecimal text. All other parameters of a batch are numbers.
var binaryParams = []param{pScope, pID, pToken, pFingerprint, pOwner, pOutcome}

func (s *Store) compileForMembers(template string) membersStatement {
	fields := s.dialect.compile(template, &s.config).order
	slices.Sort(fields)
	fields = slices.Compact(fields)

	columns := make([]string, 0, len(fields))
	values := map[string]string{}
	for _, p := range fields {
		name := paramNames[p]
		kind, value := "BIGINT", "b.new_"+name
		if slices.Contains(binaryParams, p) {
			kind, value = "TEXT CHARACTER SET latin1", "UNHEX("+value+")"
		}
		columns = append(columns, fmt.Sprintf("new_%s %s PATH '$.%[1]s' ERROR ON ERROR", name, kind))
		values[":"+name] = value
	}

	template = placeholder.ReplaceAllStringFunc(template, func(name string) string { return values[name] })
	members := "JSON_TABLE(CONVERT(? USING utf8mb4), '$[*]' COLUMNS (place FOR ORDINALITY, " + strings.Join(columns, ", ") + ")) AS b"
	template = strings.Replace(template, "{members}", members, 1)
	return membersStatement{sql: s.dialect.compile(template, &s.config).sql, fields: fields}
}

// bindMembers returns the arguments of the statement. A field that is left out is NULL.
func (st membersStatement) bindMembers(requests []*request) []any {
	const usualField = 32 // bytes
	text := make([]byte, 0, usualField*len(st.fields)*len(requests))

	text = append(text, '[')
	for _, r := range requests {
		text = append(text, '{')
		for _, p := range st.fields {
			if r.args[p] == nil {
				continue
			}
			text = append(text, `"`+paramNames[p]+`":`...)
			switch v := r.args[p].(type) {
			case int64:
				text = strconv.AppendInt(text, v, 10)
			case []byte:
				text = append(text, '"')
				text = hex.AppendEncode(text, v)
				text = append(text, '"')
			}
			text = append(text, ',')
		}
		text[len(text)-1] = '}'
		text = append(text, ',')
	}
	text[len(text)-1] = ']'
	return []any{text}
}

// writeMembers runs the statement, and returns its time and the number of rows that it has changed.
func (st membersStatement) writeMembers(ctx context.Context, c *batchConn, requests []*request) (at, changed int64, err error) {
	res, err := c.Statements(true).Exec(ctx, st.sql, st.bindMembers(requests)...)
	if err != nil {
		return 0, 0, err
	}

	if at, err = res.LastInsertId(); err != nil {
		return 0, 0, err
	}
	changed, err = res.RowsAffected()
	return at, changed, err
}
