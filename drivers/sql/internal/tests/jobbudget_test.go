package tests_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// Each operation has its own store, and the pool is limited only after their handlers exist.
func TestJobsThatNeedTwoConnectionsNeverFillTheirPool(t *testing.T) {
	t.Parallel()
	const jobsPerOperation = 100
	for _, size := range []int64{2, 4, 16} {
		t.Run("pool of "+strconv.FormatInt(size, 10), func(t *testing.T) {
			t.Parallel()
			b := servers["postgres"].open(t)
			other, err := idemsql.New(t.Context(), b.db, idemsql.WithTable(b.table), idemsql.WithSweep(0))
			testenv.Must(t, err)

			var runs, holding, finished atomic.Int64
			chargeInTx := func(ctx context.Context, _ renewal) error {
				runs.Add(1)
				defer holding.Add(-1)
				if holding.Add(1) >= size {
					t.Error("the jobs could hold every connection")
					return nil
				}
				tx, err := b.db.BeginTx(ctx, nil)
				if err != nil {
					return err
				}
				_, err = idem.Step(ctx, "charge", func(context.Context) (int64, error) { return finished.Add(1), nil })
				return errors.Join(err, tx.Commit())
			}

			var work []func()
			for alias, store := range map[idem.Alias]*idemsql.Store{"invoices": b.Store, "refunds": other} {
				op := stores.Operation(t, alias, store, idem.AtLeastOnce)
				enqueue, err := idem.LaterBatch(op, "charge", idem.KeyOf(func(r renewal) string { return r.ID }), chargeInTx, idem.WithInputFingerprint())
				testenv.Must(t, err)
				work = append(work, func() {
					if err := errors.Join(enqueue(t.Context(), renewals(jobsPerOperation)), op.ResumeOnce(t.Context()), op.Drain(t.Context())); err != nil {
						t.Error(err)
					}
				})
			}
			b.db.SetMaxOpenConns(int(size))
			var all sync.WaitGroup
			for _, f := range work {
				all.Go(f)
			}
			all.Wait()

			if runs.Load() != 2*jobsPerOperation || finished.Load() != 2*jobsPerOperation {
				t.Errorf("got %d runs and %d charges, want %d of each", runs.Load(), finished.Load(), 2*jobsPerOperation)
			}
		})
	}
}

// BenchmarkOutbox shows what the pool's budget costs jobs that only wait 50 ms for a broker.
func BenchmarkOutbox(b *testing.B) {
	const jobs = 500
	for _, size := range []int{4, 20} {
		for name, opts := range map[string][]idem.OperationOption{"default": nil, "WithConcurrentJobs(64)": {idem.WithConcurrentJobs(64)}} {
			b.Run("pool of "+strconv.Itoa(size)+"/"+name, func(b *testing.B) {
				store := servers["postgres"].open(b)
				store.db.SetMaxOpenConns(size)
				store.db.SetMaxIdleConns(size)
				op := stores.Operation(b, "events", store.Store, idem.AtLeastOnce, append(opts, idem.WithLogger(slog.New(slog.DiscardHandler)))...)
				orders := stores.Operation(b, "orders", store.Store, idem.ExactlyOnce)
				send, err := idem.LaterBatch(op, "send", idem.KeyOf(strings.Clone), func(context.Context, string) error {
					time.Sleep(50 * time.Millisecond)
					return nil
				})
				testenv.Must(b, err)

				events := make([]string, jobs)
				for b.Loop() {
					for i := range events {
						events[i] = newID()
					}
					testenv.Must(b, idem.Do(b.Context(), newID(), func(ctx context.Context) error { return send(ctx, events) }, idem.On(orders)))
					testenv.Must(b, op.Drain(b.Context()))
				}
				b.ReportMetric(float64(b.N*jobs)/b.Elapsed().Seconds(), "jobs/s")
			})
		}
	}
}
