package benchmarks_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/examples/imports"
	"github.com/idem-go/idem/internal/testenv"
)

const importRounds = 9

// BenchmarkImport compares the recipe in examples/imports with the same INSERT statements on their
// own, on servers that are 1 ms away. "time-ratio" is the recipe's median time over theirs.
func BenchmarkImport(b *testing.B) {
	for _, s := range sqlServers {
		for _, size := range []int{100, 20_000} {
			b.Run(fmt.Sprintf("%s/%d", s.name, size), func(b *testing.B) {
				db := openServer(b, s.driver, delayed(b, testenv.Backend(b, s.backend), time.Millisecond))
				table := db.table + "_rows"
				db.MustExec("CREATE TABLE " + table + " (id varchar(60) PRIMARY KEY, cents bigint)")
				b.Cleanup(func() { db.MustExec("DROP TABLE " + table) })

				recipe := func(rows []imports.Payment) {
					testenv.Must(b, imports.InChunks(b.Context(), db.exactlyOnce, "statement", rows,
						func(ctx context.Context, tx *sqlx.Tx, chunk []imports.Payment) error {
							return insertRows(ctx, tx, table, chunk)
						}))
				}
				plain := func(rows []imports.Payment) {
					for chunk := range slices.Chunk(rows, imports.ChunkSize) {
						testenv.Must(b, insertRows(b.Context(), db, table, chunk))
					}
				}

				var ours, theirs []time.Duration
				for b.Loop() {
					for range importRounds {
						ours, theirs = append(ours, timeImport(size, recipe)), append(theirs, timeImport(size, plain))
					}
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(p50(ours)/p50(theirs), "time-ratio")
				b.ReportMetric(p50(ours)/1000, "ms")
				b.ReportMetric(p50(theirs)/1000, "their-ms")
			})
		}
	}
}

func timeImport(size int, load func([]imports.Payment)) time.Duration {
	rows, prefix := make([]imports.Payment, size), testenv.UniqueName()
	for i := range rows {
		rows[i] = imports.Payment{ID: fmt.Sprint(prefix, "-", i), Cents: int64(i)}
	}
	began := time.Now()
	load(rows)
	return time.Since(began)
}

// insertRows adds the rows that are new, in one statement.
func insertRows(ctx context.Context, db sqlx.ExtContext, table string, rows []imports.Payment) error {
	if db.DriverName() == "mysql" {
		var args []any
		for _, p := range rows {
			args = append(args, p.ID, p.Cents)
		}
		values := strings.Repeat("(?, ?), ", len(rows)-1) + "(?, ?)"
		return testenv.ErrorOf(db.ExecContext(ctx, "INSERT INTO "+table+" VALUES "+values+" ON DUPLICATE KEY UPDATE id = id", args...))
	}

	var (
		ids   pq.StringArray
		cents pq.Int64Array
	)
	for _, p := range rows {
		ids, cents = append(ids, p.ID), append(cents, p.Cents)
	}
	return testenv.ErrorOf(db.ExecContext(ctx, "INSERT INTO "+table+" SELECT unnest($1::text[]), unnest($2::bigint[]) ON CONFLICT DO NOTHING", ids, cents))
}
