package tests_test

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const callDeadline = 10 * time.Second

// drainResult is what happened while a backlog drained.
type drainResult struct {
	runs, mostAtOnce        int64
	failedCalls, lostLeases int64
	slowestCall             time.Duration
}

// drainBesideCalls resumes jobs that failed during an outage, while a call arrives every second.
func drainBesideCalls(t *testing.T, store driver.Driver, jobs int, work time.Duration) (result drainResult) {
	t.Helper()
	var mu sync.Mutex
	locked := func(f func()) {
		mu.Lock()
		defer mu.Unlock()
		f()
	}
	observer := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeLeaseLost {
			locked(func() { result.lostLeases++ })
		}
	}})
	events := stores.Operation(t, "events", store, idem.AtLeastOnce, observer)
	orders := stores.Operation(t, "orders", store, idem.AtLeastOnce, observer)

	var recovered atomic.Bool
	var running int64
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		if !recovered.Load() {
			return context.DeadlineExceeded
		}
		locked(func() {
			running++
			result.runs++
			result.mostAtOnce = max(result.mostAtOnce, running)
		})
		time.Sleep(work)
		locked(func() { running-- })
		return nil
	})
	testenv.Must(t, err)
	for i := range jobs {
		testenv.Must(t, publish(t.Context(), strconv.Itoa(i)))
		testenv.Must(t, events.Drain(t.Context()))
	}
	time.Sleep(time.Minute) // the jobs' backoff
	recovered.Store(true)

	drained := make(chan error, 1)
	go func() { drained <- events.ResumeOnce(t.Context()) }()
	var calls sync.WaitGroup
	for i := 0; len(drained) == 0; i++ {
		calls.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), callDeadline)
			defer cancel()
			began := time.Now()
			err := idem.Do(ctx, strconv.Itoa(i), nothing, idem.On(orders))
			locked(func() {
				result.slowestCall = max(result.slowestCall, time.Since(began))
				if err != nil {
					result.failedCalls++
				}
			})
		})
		time.Sleep(time.Second)
	}
	calls.Wait()
	testenv.Must(t, <-drained)
	return result
}

func TestResumeRunsAsManyJobsAsEnqueuingDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if got := drainBesideCalls(t, overload.NewPool(t, 16, time.Millisecond), 100, time.Second); got.runs != 100 || got.mostAtOnce != 64 {
			t.Errorf("got %+v, want 100 runs and 64 at once", got)
		}
	})
}

func TestCallsBesideADrainSucceedAndNoLeaseIsLost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		connections     int
		roundTrip, work time.Duration
	}{
		"one connection":                  {1, 5 * time.Millisecond, 20 * time.Millisecond},
		"a slow store":                    {2, 150 * time.Millisecond, 20 * time.Millisecond},
		"a slow store and renewed leases": {2, 150 * time.Millisecond, 45 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const jobs = 200
				got := drainBesideCalls(t, overload.NewPool(t, c.connections, c.roundTrip), jobs, c.work)
				if got.runs != jobs || got.failedCalls > 0 || got.lostLeases > 0 || got.slowestCall >= callDeadline {
					t.Errorf("got %+v, want each of %d jobs once, no lost lease, and every call done in time", got, jobs)
				}
			})
		})
	}
}
