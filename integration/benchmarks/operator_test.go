package benchmarks_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	searchRounds   = 9
	unknownToFind  = 20
	searchedKey    = "order-42"
	unknownsKey    = "order-43"
	paymentsPeriod = 24 * time.Hour
)

// BenchmarkSearch compares what an operator waits for with one query that does the same. "key" is
// the console's search for a key without its scopes, which is also how idem show finds one. "miss"
// searches for a key that doesn't exist, so it also looks for similar ones. "unknown" is
// Operation.Unknown. See compareTasks for the metrics.
func BenchmarkSearch(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, records := range []int{1000, 100_000, 300_000, 1_000_000} {
			for _, scopes := range []int{1, min(10_000, records/10)} {
				b.Run(fmt.Sprintf("records=%d/scopes=%d", records, scopes), func(b *testing.B) {
					s := openDistantStore(b, server)
					op := s.addPayments(b)
					s.copyRecord(b, unknownsKey, unknownToFind-1, scopes, 0)
					s.copyRecord(b, searchedKey, records-unknownToFind-1, scopes, 0)

					b.Run("key", func(b *testing.B) { s.compareKeySearch(b, searchedKey, 1) })
					b.Run("miss", func(b *testing.B) { s.compareKeySearch(b, "order-absent", 0) })
					b.Run("unknown", func(b *testing.B) { s.compareUnknown(b, op) })
				})
			}
		}
	})
}

// addPayments stores searchedKey with a result, and unknownsKey with an unknown outcome.
func (s *distantStore) addPayments(b *testing.B, opts ...idem.OperationOption) *idem.Operation {
	b.Helper()
	op := stores.Operation(b, "payments", s.store, idem.AtMostOnce, append(opts, idem.WithRetention(paymentsPeriod))...)
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(_ context.Context, key string) (string, error) {
		if key == unknownsKey {
			return "", context.DeadlineExceeded
		}
		return strings.Repeat("x", 100), nil
	})
	testenv.Must(b, err)
	testenv.Must(b, testenv.ErrorOf(pay(b.Context(), searchedKey)))
	_, _ = pay(b.Context(), unknownsKey)
	return op
}

func (s *distantStore) compareKeySearch(b *testing.B, key string, want int) {
	b.Helper()
	handler, err := console.New(s.store)
	testenv.Must(b, err)
	search := func() {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodGet, "/records?key="+key, nil))
		if got := strings.Count(w.Body.String(), `href="record?`); w.Code != http.StatusOK || got != want {
			b.Fatalf("got the status %d and %d records, want 200 and %d", w.Code, got, want)
		}
	}
	compareTasks(b, searchRounds, unprepared(search), s.selectWhere(b, "id = '"+key+"'"))
}

func (s *distantStore) compareUnknown(b *testing.B, op *idem.Operation) {
	b.Helper()
	list := func() {
		found := 0
		for _, err := range op.Unknown(b.Context()) {
			testenv.Must(b, err)
			found++
		}
		if found != unknownToFind {
			b.Fatalf("got %d unknown outcomes, want %d", found, unknownToFind)
		}
	}
	compareTasks(b, searchRounds, unprepared(list), s.selectWhere(b, "state = 3"))
}

func (s *distantStore) selectWhere(b *testing.B, condition string) task {
	b.Helper()
	//nolint:unqueryvet // an operator wants the whole record
	return unprepared(func() { testenv.Must(b, s.query("SELECT * FROM "+s.table+" WHERE "+condition)) })
}

// BenchmarkPurge compares what idem purge does with one DELETE, in a table where a tenth of the
// records expired. See compareTasks for the metrics.
func BenchmarkPurge(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, expired := range []int{100, 30_000} {
			b.Run("expired="+strconv.Itoa(expired), func(b *testing.B) {
				s := openDistantStore(b, server)
				s.addPayments(b)
				s.copyRecord(b, searchedKey, 9*expired, 1, 0)
				afterExpiry := func(purge func()) task {
					return func() func() {
						s.copyRecord(b, searchedKey, expired, 1, 30*paymentsPeriod)
						return purge
					}
				}

				compareTasks(b, 3, afterExpiry(func() {
					res, err := admin.New(s.store, nil).Purge(b.Context(), func(int) {})
					if err != nil || res.Purged != expired {
						b.Fatalf("got %+v and %v, want %d purged records", res, err, expired)
					}
				}), afterExpiry(func() {
					testenv.Must(b, s.query(fmt.Sprintf("DELETE FROM %s WHERE purge_at BETWEEN 0 AND %d", s.table, time.Now().UnixMicro())))
				}))
			})
		}
	})
}

// BenchmarkPurgeScan compares what idem purge --scan adds with one UPDATE that erases the same
// outcomes. See compareTasks for the metrics.
func BenchmarkPurgeScan(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, tombstones := range []int{100, 2000} {
			b.Run("tombstones="+strconv.Itoa(tombstones), func(b *testing.B) {
				s := openDistantStore(b, server)
				s.addPayments(b, idem.WithTombstone(30*paymentsPeriod))
				s.copyRecord(b, searchedKey, tombstones, 1, 2*paymentsPeriod)
				expired := fmt.Sprintf(" WHERE state = 2 AND ended_at + retention < %d", time.Now().UnixMicro())
				withOutcomes := func(erase func()) task {
					return func() func() {
						s.near.MustExec("UPDATE " + s.table + " SET outcome = 'an expired result'" + expired)
						return erase
					}
				}

				compareTasks(b, 3, withOutcomes(func() {
					n, err := admin.New(s.store, nil).EraseTombstones(b.Context(), func(int) {})
					if err != nil || n != tombstones {
						b.Fatalf("got %d tombstones and %v, want %d", n, err, tombstones)
					}
				}), withOutcomes(func() { testenv.Must(b, s.query("UPDATE "+s.table+" SET outcome = NULL"+expired)) }))
			})
		}
	})
}

// BenchmarkRetryAll compares what idem retry --all does with one UPDATE of the same jobs. See
// compareTasks for the metrics.
func BenchmarkRetryAll(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, jobs := range []int{100, 2000} {
			b.Run("jobs="+strconv.Itoa(jobs), func(b *testing.B) {
				s := openDistantStore(b, server)
				op := stores.Operation(b, "events", s.store, idem.AtLeastOnce)
				enqueue, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error { return context.DeadlineExceeded })
				testenv.Must(b, err)
				repeat(b, jobs, func(ctx context.Context) error { return enqueue(ctx, newUUID()) })
				testenv.Must(b, op.Drain(b.Context()))

				retryAll := func() {
					n, err := admin.New(s.store, func(context.Context, admin.Change) {}).RetryAll(b.Context(), "events", "announce", admin.Reason{Who: "ann", Why: "recovered"})
					if err != nil || n != jobs {
						b.Fatalf("got %d jobs and %v, want %d", n, err, jobs)
					}
				}
				compareTasks(b, 3, func() func() {
					testenv.Must(b, op.ResumeOnce(b.Context())) // a job that's already due doesn't count
					return retryAll
				}, unprepared(func() { testenv.Must(b, s.query("UPDATE "+s.table+" SET purge_at = purge_at + 1 WHERE purge_at < 0")) }))
			})
		}
	})
}
