package dialect

import (
	"cmp"
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// MaxBatchedReplay is the largest outcome or input that a batch returns, in bytes.
const MaxBatchedReplay = 64 << 10

// Batch answers members with distinct keys, which are sorted by [ByKey].
type Batch func(ctx context.Context, conn sqlconn.Statements, members []*Member) error

// Member is a statement that may join a batch.
type Member struct {
	Statement stmt.ID // stmt.Claim or stmt.Complete
	Key       driver.Key
	Args      *row.Args

	At       int64       // the time of the committed write; 0: none
	Existing *row.Record // what a claim has found
	Unsure   bool        // the batch failed, but may have been committed
}

// Answered reports whether a batch has done the work of m.
func (m *Member) Answered() bool { return m.At != 0 || m.Existing != nil }

// ByKey compares the key of a member with k.
func ByKey(m *Member, k driver.Key) int {
	return cmp.Or(cmp.Compare(m.Key.Scope, k.Scope), cmp.Compare(m.Key.ID, k.ID))
}

// QueryAnswers runs a statement whose rows have the place of a member, counted from 1, then the time of its write or
// stmt.RecordExists, and then a record.
func (d *Dialect) QueryAnswers(ctx context.Context, conn sqlconn.Statements, text string, values []any, members []*Member) error {
	var place, at int64
	scanned := row.Record{Unit: d.Unit}
	columns := append([]any{&place, &at}, scanned.Columns()...)
	return conn.Query(ctx, text, values, func(scan func(...any) error) error {
		if err := scan(columns...); err != nil {
			return err
		}
		m := members[place-1]
		m.At = at
		if at == stmt.RecordExists {
			found := scanned
			m.Existing = &found
		}
		return nil
	})
}
