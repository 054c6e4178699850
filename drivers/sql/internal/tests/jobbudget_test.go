package tests_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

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
