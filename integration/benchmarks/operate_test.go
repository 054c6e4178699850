package benchmarks_test

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

// BenchmarkOperator measures whether listing records, as an operator would, slows down an
// application. It measures first calls in two situations: alone, and while the first page of `idem
// list` is read again and again. IDEM_BENCH_RECORDS sets the number of records in the store.
// "page-ms" is the median time for a page; see compareTurns for the other metrics.
func BenchmarkOperator(b *testing.B) {
	for _, s := range []struct {
		name    string
		backend testenv.Name
		driver  string
	}{
		{"postgres", testenv.Postgres, "pgx"}, {"mysql", testenv.MySQL, "mysql"}, {"mariadb", testenv.MariaDB, "mysql"},
	} {
		b.Run(s.name, func(b *testing.B) {
			db := openServer(b, s.driver, testenv.Backend(b, s.backend))
			b.Run("list", func(b *testing.B) { compareListing(b, db.lease, db.numbered(db.idem("first"))) })
			b.Run("unfinished", func(b *testing.B) {
				findUnfinished(b, db)
				b.ReportMetric(db.bytesPerRecord(b), "bytes/record")
			})
		})
	}
	b.Run("redis", func(b *testing.B) {
		r := openRedis(b, idem.AtLeastOnce, 0)
		r.multiply(b)
		b.Run("list", func(b *testing.B) { compareListing(b, r.op, r.first) })
	})
}

// bytesPerRecord returns how many bytes a record takes on the disk, including its part of the
// indexes.
func (db *serverDB) bytesPerRecord(b *testing.B) float64 {
	b.Helper()
	size := "SELECT pg_total_relation_size('" + db.table + "')"
	if db.DriverName() == "mysql" {
		db.MustExec("ANALYZE TABLE " + db.table)
		size = "SELECT data_length + index_length FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = '" + db.table + "'"
	}
	var bytes, records float64
	if err := errors.Join(db.Get(&bytes, size), db.Get(&records, "SELECT count(*) FROM "+db.table)); err != nil {
		b.Fatal(err)
	}
	return bytes / records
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

// compareListing measures calls in two situations: alone, and while an operator lists records.
func compareListing(b *testing.B, op *idem.Operation, call func(context.Context) error) {
	b.Helper()
	store := admin.New(op.Driver(), nil)
	var listing atomic.Bool
	var pages []time.Duration
	ctx, stop := context.WithCancel(b.Context())
	over := make(chan error, 1)
	go func() {
		for ctx.Err() == nil {
			if !listing.Load() {
				time.Sleep(time.Millisecond)
				continue
			}
			began := time.Now()
			if _, err := store.List(ctx, admin.ListParams{}); err != nil && ctx.Err() == nil {
				over <- err
				return
			}
			pages = append(pages, time.Since(began))
		}
		over <- nil
	}()
	with := func(on bool) func(context.Context) error {
		return func(ctx context.Context) error { listing.Store(on); return call(ctx) }
	}
	compareTurns(b, 4, with(true), with(false))
	stop()
	if err := <-over; err != nil || len(pages) == 0 {
		b.Fatalf("%d pages were listed, then: %v", len(pages), err)
	}
	slices.Sort(pages)
	b.ReportMetric(float64(pages[len(pages)/2].Microseconds())/1000, "page-ms")
}

// findUnfinished measures how long it takes to find 50 unfinished keys among all records.
func findUnfinished(b *testing.B, db *serverDB) {
	b.Helper()
	store, _ := driver.As[driver.Resumer](db.lease.Driver())
	scope := "5:bench,6:resume,"
	for i := range 50 {
		res, err := db.lease.Driver().Claim(b.Context(), driver.ClaimParams{
			Key: driver.Key{Scope: scope, ID: strconv.Itoa(i)}, Token: driver.Token{1, byte(i)}, Lease: time.Millisecond, OnLapse: driver.TakeOver,
			Guarantee: driver.AtLeastOnce, Input: []byte("input"), Format: 1,
		})
		if err != nil || res.Decision != driver.DecisionClaimed {
			b.Fatal(res, err)
		}
	}
	time.Sleep(10 * time.Millisecond)
	for b.Loop() {
		res, err := store.Unfinished(b.Context(), driver.UnfinishedParams{Scope: scope, Limit: 100})
		if err != nil || len(res.Keys) != 50 {
			b.Fatal(len(res.Keys), err)
		}
	}
}
