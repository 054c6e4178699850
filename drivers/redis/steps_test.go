package idemredis_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// dying is the store of a process that dies. When dead is set, Complete and Release no longer reach
// the server.
type dying struct {
	*idemredis.Store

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
	for _, dies := range []bool{false, true} {
		s := setup(t)
		store := &dying{Store: s.Store}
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
		records := 0
		testenv.Must(t, s.list(driver.ListParams{Limit: 10}, func(r driver.Record) {
			records++
			left := s.life(r.Key) // 0: no expiry
			if isStep := r.State == driver.StateCompleted; isStep && left != 0 || !isStep && left < idem.StepRetention-time.Minute {
				t.Errorf("if the process dies (%v), the server deletes %v in %v", dies, r.Key, left)
			}
		}))
		if records != 2 {
			t.Errorf("%d records, want 2: that of the key and that of the step", records)
		}
	}
}
