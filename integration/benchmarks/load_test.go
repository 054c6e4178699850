package benchmarks_test

import (
	"context"
	"crypto/rand"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"strconv"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	goredis "github.com/redis/go-redis/v9"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkLoad measures the calls of many callers. SQLite is compared with hand-written
// statements, and go-redis with rueidis. See compareTurns for the metrics.
func BenchmarkLoad(b *testing.B) {
	b.Run("sqlite/64", func(b *testing.B) {
		ours, raw := openSQLite(b), openSQLite(b)
		ours.SetMaxOpenConns(4)
		ours.SetMaxIdleConns(4)
		raw.SetMaxOpenConns(1) // faster than waiting for the lock of the file
		compareTurns(b, 64, withNewKey(stores.Operation(b, "payments", ours.store, idem.AtLeastOnce)), func(ctx context.Context) error {
			key := rand.Text()
			if _, err := raw.insert.ExecContext(ctx, key); err != nil {
				return err
			}
			_, err := raw.update.ExecContext(ctx, []byte("outcome"), key)
			return err
		})
	})
	b.Run("go-redis/64", func(b *testing.B) {
		other := openRedis(b, idem.AtLeastOnce, 0)
		options, err := goredis.ParseURL(testenv.Backend(b, testenv.Redis))
		testenv.Must(b, err)
		client := goredis.NewClient(options)
		defer client.Close()
		store, err := idemgoredis.New(client, idemredis.WithPrefix(other.run))
		testenv.Must(b, err)
		compareTurns(b, 64, withNewKey(stores.Operation(b, "payments", store, idem.AtLeastOnce)), withNewKey(other.op))
	})
}

// BenchmarkCrowd shows what becomes of the rate and the memory with ten times the callers.
// "KiB/caller" is the live heap and the stacks during the calls, beyond those before.
func BenchmarkCrowd(b *testing.B) {
	for _, callers := range []int{64, 640} {
		b.Run(strconv.Itoa(callers), func(b *testing.B) {
			db := openServer(b, "pgx", testenv.Backend(b, testenv.Postgres))
			call := db.numbered(db.idem("first"))
			compareTurns(b, callers, call, db.numbered(db.raw("first")))

			idle := liveKiB()
			busy := make(chan float64, 1)
			time.AfterFunc(warmUp/2, func() { busy <- liveKiB() })
			new(tally).turn(b, callers, warmUp, call)
			b.ReportMetric((<-busy-idle)/float64(callers), "KiB/caller")
		})
	}
}

func liveKiB() float64 {
	runtime.GC()
	runtime.GC() // empties sync.Pools
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(samples)
	return float64(samples[0].Value.Uint64()+samples[1].Value.Uint64()) / 1024
}

// BenchmarkPurgeUnderLoad reports how many expired records a first call deletes while 8 callers
// keep SQLite busy. Purging keeps up if that is more than 1.
func BenchmarkPurgeUnderLoad(b *testing.B) {
	db := openSQLite(b)
	db.SetMaxIdleConns(connections)
	call := withNewKey(stores.Operation(b, "payments", db.store, idem.AtLeastOnce))
	expired := func() (n float64) {
		testenv.Must(b, db.GetContext(b.Context(), &n, "SELECT count(*) FROM idem_records WHERE purge_at = 1"))
		return n
	}

	var calls tally
	var purged float64
	for b.Loop() {
		new(tally).turn(b, 64, 8*time.Second, call)
		db.MustExecContext(b.Context(), "UPDATE idem_records SET ended_at = 1, purge_at = 1")
		before := expired()
		calls.turn(b, 8, 3*time.Second, call)
		purged += before - expired()
	}

	b.ReportMetric(0, "ns/op")
	b.ReportMetric(purged/float64(len(calls.latencies)), "purged/call")
	b.ReportMetric(p99(calls.latencies), "p99-ms")
}

// BenchmarkBatches compares first calls with and without batches, on a network with a round trip of
// 1 ms.
func BenchmarkBatches(b *testing.B) {
	for _, s := range sqlServers {
		b.Run(s.name, func(b *testing.B) {
			db := openServer(b, s.driver, delayed(b, testenv.Backend(b, s.backend), time.Millisecond))
			alone, err := idemsql.New(b.Context(), db.DB, idemsql.WithTable(db.table), idemsql.WithoutBatches())
			testenv.Must(b, err)
			for _, callers := range []int{24, 40, 64} {
				b.Run(strconv.Itoa(callers), func(b *testing.B) {
					compareTurns(b, callers, withNewKey(db.lease), withNewKey(stores.Operation(b, "payments", alone, idem.AtLeastOnce)))
				})
			}
		})
	}
}

func withNewKey(op *idem.Operation) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := idem.Execute(ctx, rand.Text(), charge, idem.On(op))
		return err
	}
}

// sqlite is a database that contains an idem store and, for comparison, the simplest table that
// could do the same job.
type sqlite struct {
	*sqlx.DB

	store          *idemsql.Store
	insert, update *sqlx.Stmt
}

func openSQLite(b *testing.B) *sqlite {
	b.Helper()
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(filepath.Join(b.TempDir(), "bench.db")))
	b.Cleanup(func() { _ = db.Close() })
	store, err := idemsql.Open(b.Context(), db)
	testenv.Must(b, err)
	db.MustExecContext(b.Context(), "CREATE TABLE raw (id TEXT PRIMARY KEY, outcome BLOB) WITHOUT ROWID")
	prepare := func(query string) *sqlx.Stmt {
		st, err := db.PreparexContext(b.Context(), query)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = st.Close() })
		return st
	}
	return &sqlite{
		DB: db, store: store,
		insert: prepare("INSERT INTO raw (id) VALUES (?) ON CONFLICT DO NOTHING"),
		update: prepare("UPDATE raw SET outcome = ? WHERE id = ?"),
	}
}
