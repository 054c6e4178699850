package benchmarks_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkEnlist compares first calls that enlist their own transaction with first calls whose
// transaction idem runs. Both write one row. See compareTurns for the metrics.
func BenchmarkEnlist(b *testing.B) {
	for _, s := range sqlServers {
		for _, network := range networks {
			b.Run(s.name+"/"+network.name, func(b *testing.B) {
				db := connectServer(b, s.driver, delayed(b, testenv.Backend(b, s.backend), network.delay))
				for _, callers := range network.callers {
					b.Run(strconv.Itoa(callers), func(b *testing.B) {
						compareTurns(b, callers, db.numbered(db.enlisting(b)), db.numbered(db.idem("exactly-once")))
					})
				}
			})
		}
	}
}

// BenchmarkEnlistRowSize reports the size of the row that Enlist adds to each commit on PostgreSQL,
// without its index entries.
func BenchmarkEnlistRowSize(b *testing.B) {
	db := connectServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
	call := db.numbered(db.enlisting(b))
	for b.Loop() {
		testenv.Must(b, call(b.Context()))
	}

	var bytes float64
	query := "SELECT avg(pg_column_size(r.*)) FROM " + db.table + " r WHERE scope <> 'payments'"
	testenv.Must(b, db.GetContext(b.Context(), &bytes, query))
	b.ReportMetric(bytes, "bytes/row")
}

func (db *serverDB) enlisting(b *testing.B) work {
	b.Helper()
	store := db.lease.Driver().(*idemsql.Store)
	op := stores.Operation(b, "payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
	pay := func(ctx context.Context) (receipt, error) {
		tx, err := db.BeginTxx(ctx, nil)
		if err != nil {
			return receipt{}, err
		}
		defer func() { _ = tx.Rollback() }()
		if _, err := store.Enlist(ctx, tx); err != nil {
			return receipt{}, err
		}
		if _, err := tx.StmtxContext(ctx, db.effect).ExecContext(ctx, want.Amount); err != nil {
			return receipt{}, err
		}
		return want, tx.Commit()
	}
	return func(ctx context.Context, i int64) error {
		return testenv.ErrorOf(idem.Execute(ctx, "own-"+strconv.FormatInt(i, 10), pay, idem.On(op)))
	}
}
