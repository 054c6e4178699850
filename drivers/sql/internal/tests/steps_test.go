package tests_test

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// dying is the store of a process that dies. When dead is set, the database gets no more outcomes
// and releases.
type dying struct {
	*idemsql.Store

	dead atomic.Bool
}

func (d *dying) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if d.dead.Load() {
		return driver.CompleteResult{}, driver.ErrLost
	}
	return d.Store.Complete(ctx, p)
}

func (d *dying) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if d.dead.Load() {
		return driver.ReleaseResult{}, driver.ErrLost
	}
	return d.Store.Release(ctx, p)
}

func TestUnfinishedKeyAndItsStepsAreKeptForADay(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		for _, dies := range []bool{false, true} {
			store := &dying{Store: b.Store}
			op, err := idem.New("orders", store, idem.AtLeastOnce, idem.WithRetention(time.Minute))
			testenv.Must(t, err)
			err = idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return 500, nil })
				store.dead.Store(dies)
				return errors.Join(err, context.DeadlineExceeded)
			}, idem.On(op))
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Fatal(err)
			}
			var records int
			var first int64
			testenv.Must(t, b.db.QueryRow("SELECT count(*), min(purge_at) FROM "+cmp.Or(b.table, "idem_records")).Scan(&records, &first))
			if left := time.Until(time.UnixMicro(first)); records != 3 || left < idem.StepRetention-time.Minute { // the key, the step and its link
				t.Errorf("if the process dies (%v), there are %d records, and the first may be purged in %v", dies, records, left)
			}
		}
	})
}

func TestRetainPostponesThePurge(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, b *testStore) {
		t.Helper()
		p := claimOf("x")
		won := b.mustClaim(p, driver.DecisionClaimed)
		b.mustComplete(p, "outcome")
		res, err := b.Resolve(t.Context(), driver.ResolveParams{
			Key: p.Key, Fence: won.Fence, Action: driver.ResolveRetain, Retention: 48 * time.Hour, Format: 1,
		})
		testenv.Must(t, err)
		var purge int64
		b.row(&purge, "purge_at", "x")
		if left := time.Until(time.UnixMicro(purge)); !res.Applied || left < 47*time.Hour {
			t.Errorf("applied: %v; the row may be purged in %v", res.Applied, left)
		}
	})
}
