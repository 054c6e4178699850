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

// Batch sends the requests of one batch, and stores their results in them. The members have distinct keys, sorted by [CompareKey].
type Batch func(ctx context.Context, conn sqlconn.Statements, members []*BatchRequest) error

// BatchRequest is a claim or a completion that may be sent as a member of a batch.
type BatchRequest struct {
	Statement stmt.ID // stmt.Claim or stmt.Complete
	Key       driver.Key
	Args      *row.Args

	WrittenAt      int64       // the time of the committed write, or 0
	Existing       *row.Record // the record that a claim has found, or nil
	MaybeCommitted bool        // the batch failed, but may have been committed
}

// HasResult reports whether a batch has written the record of m, or has found an existing one.
func (m *BatchRequest) HasResult() bool { return m.WrittenAt != 0 || m.Existing != nil }

// CompareKey compares the key of a member with k.
func CompareKey(m *BatchRequest, k driver.Key) int {
	return cmp.Or(cmp.Compare(m.Key.Scope, k.Scope), cmp.Compare(m.Key.ID, k.ID))
}

// QueryBatchResults runs a statement, and stores its rows in the members. A row has the position of a member, counted from 1, then
// the time of its write or stmt.RecordExists, and then a record.
func (d *Dialect) QueryBatchResults(ctx context.Context, conn sqlconn.Statements, text string, values []any, members []*BatchRequest) error {
	var position, at int64
	scanned := row.Record{Unit: d.Unit}
	columns := append([]any{&position, &at}, scanned.Columns()...)
	return conn.Query(ctx, text, values, func(scan func(...any) error) error {
		if err := scan(columns...); err != nil {
			return err
		}
		m := members[position-1]
		m.WrittenAt = at
		if at == stmt.RecordExists {
			found := scanned
			m.Existing = &found
		}
		return nil
	})
}
