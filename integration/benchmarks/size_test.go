package benchmarks_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// BenchmarkRecordSize reports by how much a first call grows the table and its indexes on
// PostgreSQL, for several fill factors, and the memory of Redis.
// The keys are random, as those of clients are.
func BenchmarkRecordSize(b *testing.B) {
	for _, fill := range []int{70, 100} {
		b.Run(fmt.Sprint(fill, "/quick"), func(b *testing.B) { recordSize(b, fill, 1, 0) })
		b.Run(fmt.Sprint(fill, "/slow"), func(b *testing.B) { recordSize(b, fill, 200, 50*time.Millisecond) })
	}
	b.Run("redis", redisRecordSize)
}

func recordSize(b *testing.B, fill, callers int, work time.Duration) {
	b.Helper()
	const records = 6000
	db := openServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
	db.MustExec(fmt.Sprintf("TRUNCATE %s; ALTER TABLE %[1]s SET (fillfactor = %d)", db.table, fill))
	fn := func(ctx context.Context) (receipt, error) {
		time.Sleep(work)
		return charge(ctx)
	}

	for b.Loop() {
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				for range records / callers {
					if _, err := idem.Execute(b.Context(), rand.Text(), fn, idem.On(db.lease)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		all.Wait()
	}

	var bytes float64
	testenv.Must(b, db.GetContext(b.Context(), &bytes, "SELECT pg_total_relation_size($1::text)", db.table))
	b.ReportMetric(bytes/float64(b.N*records), "bytes/record")
}

func redisRecordSize(b *testing.B) {
	b.Helper()
	r := openRedis(b, idem.AtLeastOnce, 0)
	for b.Loop() {
		testenv.Must(b, withNewKey(r.op)(b.Context()))
	}

	names, err := r.client.Do(b.Context(), r.client.B().Keys().Pattern(r.run+"*").Build()).AsStrSlice()
	testenv.Must(b, err)
	bytes, err := r.client.Do(b.Context(), r.client.B().MemoryUsage().Key(names[0]).Build()).AsInt64()
	testenv.Must(b, err)
	b.ReportMetric(float64(bytes), "bytes/record")
}
