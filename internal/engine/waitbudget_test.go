package engine_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
)

// takenKeys is a store in which another process runs every key.
type takenKeys struct {
	driver.Driver

	polls atomic.Int64
}

func (s *takenKeys) Claim(context.Context, driver.ClaimParams) (driver.ClaimResult, error) {
	s.polls.Add(1)
	return driver.ClaimResult{Decision: driver.DecisionInFlight, LeaseLeft: time.Minute}, nil
}

func TestWaitersOfAllOperationsShareTheBudgetOfTheirStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memory, err := idemmemory.New()
		testenv.Must(t, err)
		store := &takenKeys{Driver: memory}
		fn := func(context.Context) (int, error) { return 0, nil }

		const seconds = 20
		for _, c := range []struct{ waiters, least, most int64 }{{1000, 400, 700}, {1, 9, 12}} {
			var all sync.WaitGroup
			for i := range c.waiters {
				op, err := idem.New(idem.Alias("op"+strconv.FormatInt(i, 10)), store, idem.AtLeastOnce)
				testenv.Must(t, err)
				all.Go(func() {
					_, _ = idem.Execute(t.Context(), "key", fn, idem.On(op), idem.WithWait(seconds*time.Second))
				})
			}
			all.Wait()

			if got := store.polls.Swap(0) / seconds; got < c.least || got > c.most {
				t.Errorf("%d waiters: got %d polls a second, want %d to %d", c.waiters, got, c.least, c.most)
			}
		}
	})
}
