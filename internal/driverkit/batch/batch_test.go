package batch_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestASingleCallerIsNeverBatched(t *testing.T) {
	t.Parallel()
	b := batch.New(batch.Limits{Lanes: 1, Few: 1}, func(_ context.Context, take func() []int) { t.Errorf("got the batch %v, want none", take()) })
	for i := range 3 {
		testenv.Must(t, b.Do(t.Context(), i, func() {}))
	}
}

func TestRequestsPassAStalledLaneWithoutThoseThatGaveUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := batch.New(batch.Limits{Lanes: 1}, func(ctx context.Context, take func() []int) {
			got = take()
			if got[0] == 0 {
				<-ctx.Done()
			}
		})
		go func() { _ = b.Do(t.Context(), 0, func() {}) }()
		synctest.Wait()
		go func() { _ = b.Do(t.Context(), 1, func() {}) }()
		synctest.Wait()

		began := time.Now()
		short, cancel := context.WithTimeout(t.Context(), batch.Stall/2)
		defer cancel()
		testenv.Must(t, b.Do(short, 2, func() {}))
		testenv.Must(t, b.Do(t.Context(), 3, func() {}))
		if want := []int{1, 3}; !slices.Equal(got, want) || time.Since(began) != batch.Stall {
			t.Errorf("got %v after %v, want %v after %v", got, time.Since(began), want, batch.Stall)
		}
	})
}

func TestBatchThatNeverStallsStaysOpenAndKeepsItsLane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sent := make(chan []int, 4)
		b := batch.New(batch.Limits{Lanes: 1, NeverStalls: true}, func(_ context.Context, take func() []int) {
			time.Sleep(3 * batch.Stall) // waits for a connection
			sent <- take()
			time.Sleep(4 * batch.Stall)
		})
		var callers sync.WaitGroup
		for request := range 4 {
			callers.Go(func() { _ = b.Do(t.Context(), request, func() {}) })
			time.Sleep(2 * batch.Stall)
		}
		callers.Wait()
		for _, want := range [][]int{{0, 1}, {2, 3}} {
			if got := <-sent; !slices.Equal(got, want) {
				t.Errorf("got the batch %v, want %v", got, want)
			}
		}
	})
}

func TestCallerThatGivesUpWithdrawsOnlyItsOwnRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := batch.New(batch.Limits{Lanes: 1, Linger: time.Minute}, func(_ context.Context, take func() []int) { got = take() })
		var patient sync.WaitGroup
		patient.Go(func() { _ = b.Do(t.Context(), 0, func() {}) })
		synctest.Wait()

		for _, request := range []int{1, 2} {
			short, cancel := context.WithTimeout(t.Context(), time.Second)
			testenv.Must(t, b.Do(short, request, func() {}))
			cancel()
		}
		patient.Wait()
		if want := []int{0}; !slices.Equal(got, want) {
			t.Errorf("got the batch %v, want %v", got, want)
		}
	})
}

func TestABatchIsCancelledOnlyWithItsLastCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ended := make(chan time.Duration)
		b := batch.New(batch.Limits{}, func(ctx context.Context, take func() []int) {
			take()
			<-ctx.Done()
			ended <- time.Since(began)
		})
		for i := range batch.Size {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i+1)*time.Second)
				defer cancel()
				if err := b.Do(ctx, i, func() {}); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v, want DeadlineExceeded", err)
				}
			}()
		}
		if got, want := <-ended, batch.Size*time.Second; got != want {
			t.Errorf("the batch ended after %v, want %v", got, want)
		}
	})
}

func TestFewCallersDoNotWaitForALane(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := batch.New(batch.Limits{Lanes: 1, Few: 3}, func(_ context.Context, take func() []int) { got = take() })
		for i := range 3 {
			go func() { _ = b.Do(t.Context(), i, func() { <-t.Context().Done() }) }()
		}
		synctest.Wait()
		testenv.Must(t, b.Do(t.Context(), 3, func() {}))
		if want := []int{3}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

func TestACrowdIsRememberedForASecondExceptByASingleCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := batch.New(batch.Limits{Lanes: 1, Few: 2}, func(_ context.Context, take func() []int) { got = append(got, take()...) })
		burst := func(requests ...int) {
			for _, r := range requests {
				go func() { _ = b.Do(t.Context(), r, func() { time.Sleep(time.Millisecond) }) }()
				synctest.Wait()
			}
			time.Sleep(600 * time.Millisecond)
		}

		burst(1, 2, 3)
		burst(4, 5)
		burst(6, 7)
		if want := []int{3, 5}; !slices.Equal(got, want) {
			t.Errorf("got %v in batches, want %v", got, want)
		}
	})
}

func TestExpectedCrowdStartsBatchesForASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var got []int
		b := batch.New(batch.Limits{Lanes: 1, Few: 32}, func(_ context.Context, take func() []int) { got = append(got, take()...) })
		sendPair := func(first int) {
			for _, request := range []int{first, first + 1} {
				go func() { _ = b.Do(t.Context(), request, func() { time.Sleep(time.Millisecond) }) }()
				synctest.Wait()
			}
			time.Sleep(1100 * time.Millisecond)
		}

		sendPair(1)
		b.ExpectCrowd()
		sendPair(3)
		sendPair(5)
		if want := []int{4}; !slices.Equal(got, want) {
			t.Errorf("got %v in batches, want %v", got, want)
		}
	})
}

func TestPanicTurnsBatchingOffWithoutFailingAnyRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var sends, finished atomic.Int64
		b := batch.New(batch.Limits{Lanes: 1}, func(_ context.Context, take func() []int) {
			take()
			sends.Add(1)
			time.Sleep(time.Millisecond)
			panic("bug")
		})
		var log testenv.Log
		b.Log = new(traits.Log)
		b.Log.Adopt(log.Logger())

		for i := range 2 { // the second waits for the first one's send slot
			go func() { _ = b.Do(t.Context(), i, func() { finished.Add(1) }) }()
			synctest.Wait()
		}
		time.Sleep(time.Second)
		testenv.Must(t, b.Do(t.Context(), 2, func() { finished.Add(1) }))
		if sends.Load() != 1 || finished.Load() != 3 || b.Accepts(t.Context()) {
			t.Errorf("got %d batches and %d finished requests, want 1 and 3, and no more batching", sends.Load(), finished.Load())
		}
		log.WantLines(t, 1, "batching is now off")
	})
}

func TestRequestWhoseCallerAlreadyGaveUpIsNotSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := batch.New(batch.Limits{Lanes: 1}, func(context.Context, func() []int) { t.Error("a batch was sent") })
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		finished := false
		if err := b.Do(ctx, 1, func() { finished = true }); err != nil || !finished {
			t.Errorf("got %v and finished=%t, want finish to report the error", err, finished)
		}
		time.Sleep(time.Second)
	})
}

func TestEveryRequestIsSentOnceInABatchOfLimitedSize(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const requests = 2*batch.Size + 1
		sizes := make(chan int, requests)
		b := batch.New(batch.Limits{Lanes: 1, Linger: time.Millisecond}, func(_ context.Context, take func() []int) { sizes <- len(take()) })
		var callers sync.WaitGroup
		for i := range requests {
			callers.Go(func() { _ = b.Do(t.Context(), i, func() {}) })
		}
		callers.Wait()
		close(sizes)

		var got []int
		for size := range sizes {
			got = append(got, size)
		}
		if want := []int{1, batch.Size, batch.Size}; !slices.Equal(slices.Sorted(slices.Values(got)), want) {
			t.Errorf("got batches of %v, want %v", got, want)
		}
	})
}

func TestRequestDoesNotJoinABatchThatWasAbandonedOrIsOver(t *testing.T) {
	t.Parallel()
	for name, patience := range map[string]time.Duration{"abandoned": time.Millisecond, "over without taking its requests": time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var sends atomic.Int64
			sent := make(chan []int, 1)
			b := batch.New(batch.Limits{Lanes: 2}, func(ctx context.Context, take func() []int) {
				if sends.Add(1) == 1 {
					time.Sleep(batch.Stall / 2)
				} else if ctx.Err() == nil {
					sent <- take()
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			testenv.Must(t, b.Do(ctx, 1, func() {}))
			testenv.Must(t, b.Do(t.Context(), 2, func() {}))

			close(sent)
			if got := <-sent; !slices.Equal(got, []int{2}) {
				t.Errorf("%s: got the batch %v, want only the later request", name, got)
			}
			time.Sleep(time.Second)
		})
	}
}

func TestConcurrentPanicsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := batch.New(batch.Limits{Lanes: 2}, func(_ context.Context, take func() []int) {
			take()
			time.Sleep(time.Millisecond)
			panic("bug")
		})
		var log testenv.Log
		b.Log = new(traits.Log)
		b.Log.Adopt(log.Logger())

		for i := range 2 {
			go func() { _ = b.Do(t.Context(), i, func() {}) }()
			synctest.Wait()
		}
		time.Sleep(time.Second)
		log.WantLines(t, 1, "batching is now off")
	})
}

func TestCallerThatTimesOutBeforeItsBatchStartsFinishesItsOwnRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := batch.New(batch.Limits{}, func(context.Context, func() []int) { t.Error("a batch was sent") })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		finished := false
		if err := b.Do(ctx, 1, func() { finished = true }); err != nil || !finished {
			t.Errorf("got %v and finished=%t, want finish to report the error", err, finished)
		}
	})
}

func TestContextOfABatchEndsWithIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Bool
		b := batch.New(batch.Limits{Lanes: 1}, func(ctx context.Context, _ func() []int) {
			context.AfterFunc(ctx, func() { ended.Store(true) })
		})
		testenv.Must(t, b.Do(t.Context(), 1, func() {}))
		synctest.Wait()
		if !ended.Load() {
			t.Error("the context is still active")
		}
	})
}

func TestFullBatchUsesUpTheNextFreeSendSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const slow = batch.Stall / 2
		b := batch.New(batch.Limits{Lanes: 1}, func(_ context.Context, take func() []int) {
			if len(take()) == batch.Size {
				time.Sleep(slow)
			} else {
				time.Sleep(time.Millisecond)
			}
		})
		for i := range 1 + batch.Size { // the first takes the only send slot
			go func() { _ = b.Do(t.Context(), i, func() {}) }()
			synctest.Wait()
		}

		began := time.Now()
		testenv.Must(t, b.Do(t.Context(), -1, func() {}))
		if got, want := time.Since(began), slow+time.Millisecond; got != want {
			t.Errorf("the request took %v, want %v, because it waits for the full batch", got, want)
		}
	})
}
