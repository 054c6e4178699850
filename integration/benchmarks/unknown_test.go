package benchmarks_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/redis/rueidis"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const unknownOutcomes = 2000

// BenchmarkUnknown lists 2,000 unknown outcomes among 100,000 and a million finished records of the
// same operation. "index" is the same table with the optional index of docs/how-to/operate.md#metrics.
// "live-MB" is the most that the heap holds between two of the listing's requests, beyond what it
// held before.
func BenchmarkUnknown(b *testing.B) {
	for _, records := range []int{100_000, 1_000_000} {
		size := "/" + strconv.Itoa(records)
		for _, s := range agedServers {
			b.Run(s.name+size, func(b *testing.B) { countOnSQLServer(b, s, records) })
		}
		b.Run("sqlite"+size, func(b *testing.B) { countOnSQLite(b, records) })
		b.Run("mongo"+size, func(b *testing.B) { countOnMongo(b, records) })
		b.Run("redis"+size, func(b *testing.B) { countOnRedis(b, records) })
	}
}

func countOnSQLServer(b *testing.B, s sqlServer, records int) {
	b.Helper()
	table := openAging(b, s)
	op := addUnknown(b, table.lease.Driver())
	table.fillForADay(b, records)

	count := func(b *testing.B) {
		b.Helper()
		before := table.pagesRead(b)
		measureCount(b, op)
		b.ReportMetric((table.pagesRead(b)-before)/float64(b.N), "pages")
		reportLiveHeap(b, op)
	}
	b.Run("scan", count)
	if s.backend == testenv.Postgres {
		table.MustExec(fmt.Sprintf("CREATE INDEX %[1]s_open ON %[1]s ((scope || ''), id) WHERE state + 0 <> 2", table.table))
		b.Run("index", count)
	}
}

func countOnSQLite(b *testing.B, records int) {
	b.Helper()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(filepath.Join(b.TempDir(), "bench.db")))
	b.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.Open(b.Context(), db)
	testenv.Must(b, err)
	op := addUnknown(b, store)
	testenv.Must(b, testenv.ErrorOf(idem.Execute(b.Context(), "model", charge, idem.On(op))))

	const columns = "scope, format, state, guarantee, on_lapse, took_over, attempt, token, fence, generation, claimed_at, " +
		"lease_end, ended_at, retention, tombstone, purge_at, fingerprint, owner, outcome"
	db.MustExec(fmt.Sprintf(`
		WITH RECURSIVE numbers(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < %[2]d)
		INSERT INTO idem_records (id, %[1]s) SELECT CAST(lower(hex(randomblob(18))) AS BLOB), %[1]s
		FROM (SELECT %[1]s FROM idem_records WHERE state = 2 LIMIT 1), numbers`, columns, records))

	b.Run("scan", func(b *testing.B) { measureCount(b, op) })
	db.MustExec("CREATE INDEX idem_records_open ON idem_records (scope, id) WHERE state <> 2")
	b.Run("index", func(b *testing.B) { measureCount(b, op) })
}

// countOnMongo also reports the size of the server's replies.
func countOnMongo(b *testing.B, records int) {
	b.Helper()
	var received atomic.Int64
	monitor := &event.CommandMonitor{Succeeded: func(_ context.Context, e *event.CommandSucceededEvent) { received.Add(int64(len(e.Reply))) }}
	db := mongotest.Connect(b, testenv.Backend(b, testenv.Mongo), options.Client().SetMonitor(monitor))
	name := mongotest.Name(b, db)
	store := mongotest.Store(b, db, name)

	finished := stores.Operation(b, "payments", store, idem.AtMostOnce)
	testenv.Must(b, testenv.ErrorOf(idem.Execute(b.Context(), rand.Text(), charge, idem.On(finished))))
	multiply(b, db.Collection(name), records)
	op := addUnknown(b, store)

	b.Run("scan", func(b *testing.B) {
		received.Store(0)
		measureCount(b, op)
		b.ReportMetric(float64(received.Load())/1e6/float64(b.N), "sent-MB")
	})
}

// countOnRedis also reports the latency of first calls that another client makes during the count
// and, as "idle-", before it.
func countOnRedis(b *testing.B, records int) {
	b.Helper()
	b.Setenv(recordsEnv, strconv.Itoa(records))
	r := openRedis(b, idem.AtLeastOnce, 0)
	r.multiply(b)
	op := addUnknown(b, r.op.Driver())
	service := openRedis(b, idem.AtMostOnce, 0)

	b.Run("scan", func(b *testing.B) {
		idle := timeCallsDuring(b, service, func() { time.Sleep(3 * time.Second) })
		busy := timeCallsDuring(b, service, func() { measureCount(b, op) })
		b.ReportMetric(p50(idle), "idle-p50-µs")
		b.ReportMetric(p99(idle), "idle-p99-ms")
		b.ReportMetric(p50(busy), "p50-µs")
		b.ReportMetric(p99(busy), "p99-ms")
	})
}

// timeCallsDuring makes first calls until f returns. It pauses between them, because calls in a
// tight loop would mostly fall into the gaps between a count's requests.
func timeCallsDuring(b *testing.B, service *redis, f func()) (latencies []time.Duration) {
	b.Helper()
	ctx, stop := context.WithCancel(b.Context())
	defer stop()
	failure := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			time.Sleep(5 * time.Millisecond)
			began := time.Now()
			err = service.first(b.Context())
			latencies = append(latencies, time.Since(began))
		}
		failure <- err
	}()

	f()
	stop()
	testenv.Must(b, <-failure)
	return latencies
}

// addUnknown adds the unknown outcomes, and returns their operation.
func addUnknown(b *testing.B, store driver.Driver) *idem.Operation {
	b.Helper()
	op := stores.Operation(b, "payments", store, idem.AtMostOnce)
	repeat(b, unknownOutcomes, func(ctx context.Context) error {
		_ = idem.Do(ctx, newUUID(), func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
		return nil
	})
	return op
}

func measureCount(b *testing.B, op *idem.Operation) {
	b.Helper()
	for b.Loop() {
		wantAllUnknown(b, op)
	}
}

func reportLiveHeap(b *testing.B, op *idem.Operation) {
	b.Helper()
	heap := &heapSampler{Driver: op.Driver()}
	before := liveHeap()
	wantAllUnknown(b, stores.Operation(b, "payments", heap, idem.AtMostOnce))
	b.ReportMetric((heap.peak-before)/1e6, "live-MB")
}

func wantAllUnknown(b *testing.B, op *idem.Operation) {
	b.Helper()
	found := 0
	for _, err := range op.Unknown(b.Context()) {
		testenv.Must(b, err)
		found++
	}
	if found != unknownOutcomes {
		b.Fatalf("got %d unknown outcomes, want %d", found, unknownOutcomes)
	}
}

// heapSampler is a store that measures the live heap after each page.
type heapSampler struct {
	driver.Driver

	peak float64
}

func (h *heapSampler) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	store, _ := driver.As[driver.Lister](h.Driver)
	page, err := store.List(ctx, p)
	h.peak = max(h.peak, liveHeap())
	return page, err
}

func liveHeap() float64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc)
}

// multiply copies a record until the store has as many records as IDEM_BENCH_RECORDS says.
func (r *redis) multiply(b *testing.B) {
	b.Helper()
	if err := r.first(b.Context()); err != nil {
		b.Fatal(err)
	}
	n, _ := strconv.Atoi(os.Getenv(recordsEnv))
	const at = 10_000
	for have := 0; have < n; have += at {
		commands := make(rueidis.Commands, at)
		for i := range commands {
			commands[i] = r.client.B().Copy().Source(r.run + "8:payments:1").Destination(r.run + "8:payments:more-" + strconv.Itoa(have+i)).Build()
		}
		for _, res := range r.client.DoMulti(b.Context(), commands...) {
			if done, err := res.AsInt64(); err != nil || done != 1 {
				b.Fatal("a record cannot be copied:", done, err)
			}
		}
	}
}
