package benchmarks_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// BenchmarkRecordSize reports by how much a first call grows the table and its indexes on
// PostgreSQL, for several fill factors, and the memory of Redis. The keys are random, as those of
// clients are.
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

	b.ReportMetric(r.bytesOfARecord(b), "bytes/record")
}

func (r *redis) bytesOfARecord(b *testing.B) float64 {
	b.Helper()
	names, err := r.client.Do(b.Context(), r.client.B().Keys().Pattern(r.run+"*").Build()).AsStrSlice()
	testenv.Must(b, err)
	bytes, err := r.client.Do(b.Context(), r.client.B().MemoryUsage().Key(names[0]).Build()).AsInt64()
	testenv.Must(b, err)
	return float64(bytes)
}

// BenchmarkRequestSize reports what the HTTP middleware stores for a request with a UUID as its key
// and a response of 300 bytes, and how much WAL or binary log that takes. The table is new, so the
// WAL has hardly any images of pages.
func BenchmarkRequestSize(b *testing.B) {
	const requests = 20_000
	for _, s := range agedServers[:2] { // MariaDB has no binary log by default
		b.Run(s.name, func(b *testing.B) {
			db := connectServer(b, s.driver, testenv.Backend(b, s.backend))
			before := db.logWritten(b)
			for b.Loop() {
				sendRequests(b, db.lease, requests)
			}
			b.ReportMetric((db.logWritten(b)-before)/float64(b.N*requests), "log-bytes/record")
			b.ReportMetric(db.bytesPerRecord(b), "bytes/record")
		})
	}
	b.Run("redis", func(b *testing.B) {
		r := openRedis(b, idem.AtLeastOnce, 0)
		for b.Loop() {
			sendRequests(b, r.op, 1)
		}
		b.ReportMetric(r.bytesOfARecord(b), "bytes/record")
	})
}

// usualResponse is JSON of 300 bytes.
var usualResponse = `{"receipt":"` + strings.Repeat("r", 286) + `"}`

func sendRequests(b *testing.B, op *idem.Operation, n int) {
	b.Helper()
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	testenv.Must(b, err)
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, usualResponse)
	}))

	for range n {
		r := httptest.NewRequestWithContext(b.Context(), http.MethodPost, "/orders", strings.NewReader(orderRequest))
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Idempotency-Key", newUUID())
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusCreated {
			b.Fatalf("got the status %d with %q, want 201", w.Code, w.Body)
		}
	}
}

// newUUID returns a random key that has the form of a UUID.
func newUUID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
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
