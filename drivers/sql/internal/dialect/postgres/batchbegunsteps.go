package postgres

import (
	"context"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
)

// tooManyStepsToBatch limits each member's rows. That also makes the server read a range of the primary key
// for each, whatever it expects that range to hold.
const tooManyStepsToBatch = 32

// batchBegunStepsSQL is stmt.BegunSteps for several calls. Each row says how many its call has, so that a reply
// that's cut short can't hide a step.
var batchBegunStepsSQL = `
SELECT place, r.*
FROM unnest(CAST(:scope AS bytea[]), CAST(:id AS bytea[]), CAST(:before AS bytea[])) WITH ORDINALITY AS b (scope, id, before, place),
LATERAL (SELECT count(*) OVER (), * FROM (
	SELECT t.id, {numbers}, token, fingerprint, owner, substr(outcome, 1, 1) FROM {table} AS t
	WHERE t.scope = b.scope AND t.id > b.id AND t.id < b.before ORDER BY t.id LIMIT ` + strconv.Itoa(tooManyStepsToBatch) + `) AS steps) AS r`

func newBegunStepsBatch(d *dialect.Dialect, table string) dialect.Batch {
	st := d.Compile(batchBegunStepsSQL, table)
	return func(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
		var position, total int64
		var id []byte
		scanned := row.Record{Unit: d.Unit}
		columns := append([]any{&position, &total, &id}, scanned.Columns()...)
		received := make([][]dialect.KeyedRecord, len(members))
		return conn.Query(ctx, st.SQL, bindArrays(&st, members), func(scan func(...any) error) error {
			if err := scan(columns...); err != nil {
				return err
			}
			m, steps := members[position-1], &received[position-1]
			*steps = append(*steps, dialect.KeyedRecord{Key: driver.Key{Scope: m.Key.Scope, ID: string(id)}, Record: scanned})
			if int64(len(*steps)) == total && total < tooManyStepsToBatch {
				m.Steps = *steps
			}
			return nil
		})
	}
}
