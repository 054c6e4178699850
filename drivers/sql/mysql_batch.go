package idemsql

import (
	"bytes"
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
)

// listTemplate is a statement that repeats a part for each member of a batch, and returns keys with their records.
type listTemplate struct {
	before, member, between, after string
}

var (
	// mariadbClaims fails at once if a row is locked, so that only that member waits.
	mariadbClaims = listTemplate{
		before:  `SET STATEMENT innodb_lock_wait_timeout = 0 FOR INSERT INTO {table} (` + mysqlColumns + `) VALUES `,
		member:  mariadbValues,
		between: `, `,
		after:   ` ON DUPLICATE KEY UPDATE fence = {table}.fence RETURNING scope, id, {record}`,
	}

	// mysqlReads is for [WithReadFirst]. Claims are sent alone on MySQL: its INSERT cannot refuse to wait, so
	// one locked row would stall all members.
	mysqlReads = listTemplate{
		before:  `SELECT scope, id, {record} FROM {table} WHERE @@transaction_isolation <> 'READ-UNCOMMITTED' AND (`,
		member:  `scope = :scope AND id = :id`,
		between: ` OR `,
		after:   `)`,
	}
)

func (s *Store) withList(t listTemplate) sharedStatement {
	before := s.dialect.compile(t.before, &s.config).sql
	member := s.dialect.compile(t.member, &s.config)
	after := s.dialect.compile(t.after, &s.config).sql

	return func(ctx context.Context, conn *sql.Conn, requests []*request) error {
		text := before + member.sql + strings.Repeat(t.between+member.sql, len(requests)-1) + after
		values := make([]any, 0, len(requests)*len(member.order))
		for _, r := range requests {
			values = append(values, member.bind(r.args)...)
		}

		return executor{text: conn}.query(ctx, text, values, func(scan func(...any) error) error {
			var k driver.Key
			found := &record{unit: s.dialect.unit}
			if err := scan(append([]any{&k.Scope, &k.ID}, found.columns()...)...); err != nil {
				return err
			}
			i, ok := slices.BinarySearchFunc(requests, k, byKey)
			if !ok {
				return nil
			}

			r := requests[i]
			if token, _ := r.args[pToken].([]byte); found.claimedAt == found.now && bytes.Equal(found.token, token) {
				r.at = found.claimedAt
			} else {
				r.existing = found
			}
			return nil
		})
	}
}
