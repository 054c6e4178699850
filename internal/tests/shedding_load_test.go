package tests_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A call with two steps takes six requests, so a pool of two connections with 50 ms round trips
// serves this many a second.
const stepCallCapacity = 2 / (6 * 0.05)

// surgeResult is what became of a minute of calls.
type surgeResult struct {
	shareOfCapacity      float64
	refusals, lostLeases int64
}

// sendSurge sends calls with two steps at a multiple of a small pool's capacity, beside one
// function that runs throughout.
func sendSurge(t *testing.T, load float64, opts ...idem.OperationOption) (result surgeResult) {
	t.Helper()
	const length = time.Minute
	synctest.Test(t, func(t *testing.T) {
		var successes, refusals, lostLeases atomic.Int64
		op := stores.Operation(t, "payments", overload.NewPool(t, 2, 50*time.Millisecond), idem.AtLeastOnce,
			append(opts, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
				if n.Kind == idem.NoticeLeaseLost {
					lostLeases.Add(1)
				}
			}}))...)

		var calls sync.WaitGroup
		calls.Go(func() {
			_ = idem.Do(t.Context(), "long", func(context.Context) error { time.Sleep(length); return nil }, idem.On(op))
		})
		synctest.Wait()
		rate := load * stepCallCapacity
		for i := range int(rate * length.Seconds()) {
			time.Sleep(time.Duration(float64(time.Second) / rate))
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				switch err := idem.Do(ctx, strconv.Itoa(i), runTwoSteps, idem.On(op)); {
				case err == nil:
					successes.Add(1)
				case errors.Is(err, idem.ErrOverloaded):
					refusals.Add(1)
				}
			})
		}
		result.shareOfCapacity = float64(successes.Load()) / length.Seconds() / stepCallCapacity
		calls.Wait()
		result.refusals, result.lostLeases = refusals.Load(), lostLeases.Load()
		time.Sleep(2 * time.Hour) // the engine gives up its background requests
	})
	return result
}

func runTwoSteps(ctx context.Context) error {
	for _, name := range []string{"charge", "record"} {
		if _, err := idem.Step(ctx, name, func(context.Context) (int, error) { return 1, nil }); err != nil {
			return err
		}
	}
	return nil
}

func TestOverloadedStoreKeepsServingOnlyWithLoadShedding(t *testing.T) {
	t.Parallel()
	if got := sendSurge(t, 5); got.shareOfCapacity > 0.2 {
		t.Errorf("without the option, got %+v; want a surge that the store can't survive", got)
	}
	for _, load := range []float64{2, 5} {
		if got := sendSurge(t, load, idem.WithLoadShedding(time.Second)); got.shareOfCapacity < 0.8 || got.lostLeases > 0 {
			t.Errorf("at %v times the capacity, got %+v; want at least 80%% of it, and no lost lease", load, got)
		}
	}
}

func TestStoreAtHalfItsCapacityRefusesNothing(t *testing.T) {
	t.Parallel()
	if got := sendSurge(t, 0.5, idem.WithLoadShedding(time.Second)); got.refusals > 0 || got.shareOfCapacity < 0.49 {
		t.Errorf("got %+v, want every call served", got)
	}
}

func TestBurstOnADistantStoreIsServedInFull(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const burst = 1000
		op := stores.Operation(t, "payments", overload.NewPool(t, burst, 100*time.Millisecond), idem.AtLeastOnce, idem.WithLoadShedding(time.Second))
		failures := make([]error, burst)
		var calls sync.WaitGroup
		for i := range burst {
			calls.Go(func() { failures[i] = idem.Do(t.Context(), strconv.Itoa(i), nothing, idem.On(op)) })
		}
		calls.Wait()
		testenv.Must(t, errors.Join(failures...))
	})
}

// The store serves 20 calls a second, and a short function leaves time to wait for about 150
// others.
func TestBurstIsServedAsFarAsItsDeadlineAllows(t *testing.T) {
	t.Parallel()
	for work, atLeast := range map[time.Duration]int64{0: 170, 3 * time.Second: 100} {
		inBubble(t, work.String(), func(t *testing.T) {
			t.Helper()
			op := stores.Operation(t, "payments", overload.NewPool(t, 2, 50*time.Millisecond), idem.AtMostOnce,
				idem.WithLoadShedding(time.Second), idem.WithoutCancel())
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			var successes atomic.Int64
			var calls sync.WaitGroup
			for i := range 400 {
				calls.Go(func() {
					if err := idem.Do(ctx, strconv.Itoa(i), func(ctx context.Context) error { time.Sleep(work); return ctx.Err() }, idem.On(op)); err != nil {
						overload.WantRefusal(t, err)
						return
					}
					successes.Add(1)
				})
			}
			calls.Wait()
			testenv.Must(t, op.Drain(t.Context()))
			if got := successes.Load(); got < atLeast {
				t.Errorf("got %d successes, want at least %d", got, atLeast)
			}
		})
	}
}

func TestSlowFunctionsLeaveRoomInTheGate(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.ExactlyOnce} {
		inBubble(t, g.String(), func(t *testing.T) {
			t.Helper()
			s := newShedder(t, g)
			var calls sync.WaitGroup
			for i := range 3 * overload.RestingLimit {
				calls.Go(func() {
					_ = idem.Do(t.Context(), strconv.Itoa(i), func(context.Context) error { time.Sleep(time.Second); return nil }, idem.On(s.Operation))
				})
				synctest.Wait()
			}
			wantNoWait(t, func() error { return s.do(t.Context(), "new") })
			calls.Wait()
		})
	}
}

// The calls are brief, because after five seconds, the gate would write off a slot that leaked.
func TestNoEndingOfACallLeaksItsSlot(t *testing.T) {
	t.Parallel()
	functions := []func(context.Context) error{
		nothing,
		runTwoSteps,
		func(context.Context) error { return idem.Permanent(errDeclined) },
		func(context.Context) error { return context.DeadlineExceeded },
		func(context.Context) error { time.Sleep(time.Millisecond); return nil },
		func(context.Context) error { panic("bug") },
		func(context.Context) error { runtime.Goexit(); return nil },
	}
	options := []idem.ExecuteOption{idem.WithWait(0), idem.WithWait(shedAfter), idem.WithoutCancel(), formerKeyWithPrefix, idem.WithFingerprint(1)}

	for seed := range uint64(5) {
		inBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Helper()
			var isCalm atomic.Bool
			store := overload.NewStore(t)
			plan := faults.Seeded(seed, 0.2, faults.CallFault{Before: true}, faults.CallFault{After: true}, faults.CallFault{Delay: time.Millisecond})
			op := stores.Operation(t, "payments", faults.Inject(store, func(c faults.Call) (f faults.CallFault) {
				if isCalm.Load() {
					return f
				}
				return plan(c)
			}), idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))

			random := rand.New(rand.NewPCG(seed, 0))
			var calls sync.WaitGroup
			for range 300 {
				key, patience := strconv.Itoa(random.IntN(60)), time.Duration(random.IntN(30))*time.Millisecond
				fn, option := functions[random.IntN(len(functions))], options[random.IntN(len(options))]
				calls.Go(func() {
					defer func() { _ = recover() }()
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					_ = idem.Do(ctx, key, fn, idem.On(op), option)
				})
			}
			calls.Wait()
			isCalm.Store(true)
			testenv.Must(t, op.Drain(t.Context()))
			wantRestedGate(t, op, store)
		})
	}
}

// runsInCaller makes the engine call the driver in the caller's goroutine, where a panic can be
// recovered.
type runsInCaller struct{ overload.Store }

func (s runsInCaller) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.ObeysContext = true
	return caps
}

func TestDriverThatPanicsLeaksNoSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := overload.NewStore(t)
		events := newOutbox(t, runsInCaller{store}, idem.WithLoadShedding(shedAfter))
		panics := func(context.Context, func() error) error { panic("driver bug") }
		store.ClaimHooks = []spy.Hook{panics, panics}
		store.CompleteHook = panics
		for _, call := range []func(context.Context){
			func(ctx context.Context) { _ = idem.Do(ctx, "pay-42", nothing, idem.On(events.op)) },
			func(ctx context.Context) { _ = events.publish(ctx, "paid") },
			func(ctx context.Context) { _ = idem.Do(ctx, "pay-43", nothing, idem.On(events.op)) },
		} {
			func() {
				defer func() { _ = recover() }()
				call(t.Context())
			}()
		}
		store.Set(&store.CompleteHook, nil)
		testenv.Must(t, events.op.Drain(t.Context()))
		wantRestedGate(t, events.op, store)
	})
}

// wantRestedGate checks that the gate admits exactly as many calls as a new one does.
func wantRestedGate(t *testing.T, op *idem.Operation, store overload.Store) {
	t.Helper()
	for range 1000 { // prompt replies return a raised limit to its resting value
		testenv.Must(t, idem.Do(t.Context(), "rest", nothing, idem.On(op)))
	}
	earlier := store.Claims.Load()
	var calls sync.WaitGroup
	for range 2 * overload.RestingLimit {
		calls.Go(func() { _ = idem.Do(t.Context(), overload.JamKey(), nothing, idem.On(op)) })
	}
	calls.Wait()
	if got := store.Claims.Load() - earlier; got != overload.RestingLimit {
		t.Errorf("the gate admitted %d calls, want %d", got, overload.RestingLimit)
	}
}
