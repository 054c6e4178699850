package benchmarks_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// addDeadLetters stores n jobs that failed permanently, and returns their operation.
func (s *distantStore) addDeadLetters(b *testing.B, n int) *idem.Operation {
	b.Helper()
	op := stores.Operation(b, "events", s.store, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return idem.Permanent(errors.New("the topic does not exist"))
	})
	testenv.Must(b, err)
	repeat(b, n, func(ctx context.Context) error { return enqueue(ctx, newUUID()) })
	testenv.Must(b, errors.Join(op.Drain(b.Context()), op.ResumeOnce(b.Context())))
	return op
}

// BenchmarkOverview compares the console's overview of 300,000 records with the queries that count
// them by state, and fetch the unknown outcomes and dead letters. See compareTasks for the metrics.
func BenchmarkOverview(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		s := openDistantStore(b, server)
		s.addPayments(b)
		s.addDeadLetters(b, 300)
		s.copyRecord(b, unknownsKey, 199, 1, 0)
		s.copyRecord(b, searchedKey, 300_000-501, 1, 0)
		handler, err := console.New(s.store)
		testenv.Must(b, err)

		var trips int64
		compareTasks(b, searchRounds, unprepared(func() {
			before := s.traffic.trips.Load()
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/", nil))
			if page := w.Body.String(); !strings.Contains(page, "Unknown outcomes: 200.") || !strings.Contains(page, "Dead letters</a>: 300.") {
				b.Fatalf("want 200 unknown outcomes and 300 dead letters in\n%s", page)
			}
			trips = s.traffic.trips.Load() - before
		}), unprepared(func() {
			testenv.Must(b, s.query("SELECT scope, state, count(*) FROM "+s.table+" GROUP BY scope, state"))
			//nolint:unqueryvet // an operator wants the whole record
			testenv.Must(b, s.query("SELECT * FROM "+s.table+" WHERE state = 3 OR scope LIKE '%idem.Later,'"))
		}))
		b.ReportMetric(float64(trips), "trips")
	})
}

// addCharges stores finished and pending payments of two steps, as examples/charge makes them. Resume
// has tried the pending ones, so they have a last error.
func (s *distantStore) addCharges(b *testing.B, finished, pending int) {
	b.Helper()
	var outage error
	op, pay := s.newPayments(b, stepWithLookup, func(_ context.Context, key string) (string, error) { return "ch_" + key, outage })
	repeat(b, finished, func(ctx context.Context) error { return testenv.ErrorOf(pay(ctx, newUUID())) })

	outage = errOutage
	failPayments(b, pending, pay)
	s.runPendingPayments(b)
	testenv.Must(b, op.ResumeOnce(b.Context()))
	s.analyze()
}

// BenchmarkOverviewOfPayments is like BenchmarkOverview for 20,000 finished payments and 150 pending
// ones. Its queries also fetch the pending payments and their last errors.
func BenchmarkOverviewOfPayments(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		s := openDistantStore(b, server)
		s.addCharges(b, 20_000, 150)
		handler, err := console.New(s.store, console.WithResults())
		testenv.Must(b, err)

		compareTasks(b, searchRounds, unprepared(func() {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/", nil))
			if page := w.Body.String(); !strings.Contains(page, ">150 unfinished<") || !strings.Contains(page, "150 with <bdi>“503") {
				b.Fatalf("want 150 unfinished calls and their error in\n%s", page)
			}
		}), unprepared(func() {
			testenv.Must(b, s.query("SELECT scope, state, count(*) FROM "+s.table+" GROUP BY scope, state"))
			//nolint:unqueryvet // an operator wants the whole record
			testenv.Must(b, s.query("SELECT * FROM "+s.table+" WHERE state <> 2 OR scope LIKE '%idem.Later,' OR id LIKE '%idem.Later,,'"))
		}))
	})
}

// BenchmarkRetryDeadLetters reports the round trips for each of 2,000 dead letters that
// "idem retry --dead-letters" finds and requeues.
func BenchmarkRetryDeadLetters(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		const jobs = 2000
		s := openDistantStore(b, server)
		op := s.addDeadLetters(b, jobs)
		tools := admin.New(s.store, func(context.Context, admin.Change) {})

		var trips int64
		for b.Loop() {
			before := s.traffic.trips.Load()
			letters, err := tools.DeadLetters(b.Context(), "events", "announce")
			testenv.Must(b, err)
			n, err := tools.RetryDeadLetters(b.Context(), letters, admin.Reason{Who: "ann", Why: "recovered"})
			if err != nil || n != jobs {
				b.Fatalf("got %d jobs and %v, want %d", n, err, jobs)
			}
			trips += s.traffic.trips.Load() - before

			b.StopTimer()
			testenv.Must(b, op.ResumeOnce(b.Context())) // they fail again
			b.StartTimer()
		}
		b.ReportMetric(float64(trips)/float64(b.N*jobs), "trips/job")
	})
}
