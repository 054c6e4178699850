package benchmarks_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const (
	waiters     = 1000
	waiterTurns = 7
)

// BenchmarkWaiters measures the first calls of one caller, in turns without and beside 1,000 calls
// that wait for keys of another process. "ratio" is the p99 beside them divided by the p99 without
// them (median of all turns).
func BenchmarkWaiters(b *testing.B) {
	for _, name := range []testenv.Name{testenv.Redis, testenv.Postgres, testenv.MySQL} {
		b.Run(string(name), func(b *testing.B) {
			place := allstores.NewPlace(b, name)
			ours := openAt(b, place)
			defer holdKeys(b, openAt(b, place))()
			new(tally).turn(b, 1, warmUp, withNewKey(ours))

			measure := func() float64 {
				var calls tally
				calls.turn(b, 1, time.Second, withNewKey(ours))
				return p99(calls.latencies)
			}
			var ratios, crowded []float64
			for b.Loop() {
				for range waiterTurns {
					without := measure()
					stop := startWaiters(b, ours)
					time.Sleep(time.Second) // the first request of a waiter is no poll
					beside := measure()
					stop()

					ratios = append(ratios, beside/without)
					crowded = append(crowded, beside)
				}
			}

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(ratios), "ratio")
			b.ReportMetric(slices.Max(ratios), "ratio-max")
			b.ReportMetric(median(crowded), "p99-ms")
		})
	}
}

// openAt returns an operation with its own connections. Its records expire soon, because nothing
// else removes them from Redis.
func openAt(b *testing.B, place allstores.Place) *idem.Operation {
	b.Helper()
	store := place.Open(b)
	if store.DB != nil {
		store.DB.SetMaxOpenConns(connections)
		store.DB.SetMaxIdleConns(connections)
	}
	return stores.Operation(b, "payments", store.Driver, idem.AtLeastOnce, idem.WithLeaseTTL(5*time.Minute), idem.WithRetention(5*time.Minute))
}

// holdKeys runs the keys of the waiters until release is called.
func holdKeys(b *testing.B, op *idem.Operation) (release func()) {
	b.Helper()
	released := make(chan struct{})
	var starting, all sync.WaitGroup
	starting.Add(waiters)
	for i := range waiters {
		all.Go(func() {
			started := sync.OnceFunc(starting.Done)
			defer started()
			hold := func(context.Context) error {
				started()
				<-released
				return nil
			}
			if err := idem.Do(b.Context(), strconv.Itoa(i), hold, idem.On(op)); err != nil {
				b.Error(err)
			}
		})
	}
	starting.Wait()

	return func() {
		close(released)
		all.Wait()
	}
}

func startWaiters(b *testing.B, op *idem.Operation) (stop func()) {
	b.Helper()
	ctx, cancel := context.WithCancel(b.Context())
	var all sync.WaitGroup
	for i := range waiters {
		all.Go(func() {
			_, err := idem.Execute(ctx, strconv.Itoa(i), charge, idem.On(op), idem.WithWait(time.Minute))
			if ctx.Err() == nil {
				b.Errorf("got %v, want the call to wait", err)
			}
		})
	}

	return func() {
		cancel()
		all.Wait()
	}
}
