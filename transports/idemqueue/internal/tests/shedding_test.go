package tests_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

const shedAfter = 10 * time.Millisecond

func TestRefusedMessageIsRetriedWithoutBackingOffOrCountingAsAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := stores.Operation(t, "orders", overload.NewStore(t), idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		tries := 0
		handle, err := idemqueue.Handler(op, "charge", func(key string) (string, error) { tries++; return key, nil },
			func(context.Context, string) error { return nil }, idemqueue.WithMaxFailures(1))
		testenv.Must(t, err)

		overload.Jam(t, op)
		wantTries := int(overload.JamTime / (shedAfter + idemqueue.Pause(1)) * 2 / 3) // pauses have jitter
		if d := handle(t.Context(), "k"); d.Action != idemqueue.Ack || tries < wantTries {
			t.Errorf("got %+v after %d tries, want Ack after at least %d", d, tries, wantTries)
		}
	})
}

func TestHandlerWhoseOwnCallIsRefusedBacksOff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ledger := stores.Operation(t, "ledger", overload.NewStore(t), idem.AtLeastOnce, idem.WithLoadShedding(shedAfter))
		runs := 0
		handle, err := idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), "charge", keyOf,
			func(context.Context, message) error {
				runs++
				// With the handler's context, the call would be nested, and never refused.
				return idem.Do(t.Context(), "entry", func(context.Context) error { return nil }, idem.On(ledger))
			}, byCents)
		testenv.Must(t, err)

		overload.Jam(t, ledger)
		if d := handle(t.Context(), message{Header: "k"}); d.Action != idemqueue.Ack || runs < 2 || runs > 10 {
			t.Errorf("got %+v after %d runs, want Ack after a few", d, runs)
		}
	})
}

// handleBacklog has 100 workers handle the messages, and returns how many were acknowledged. The
// store serves 10 calls a second, so a message that keeps its place waits about ten seconds.
func handleBacklog(t *testing.T, messages int64, deadline time.Duration) int64 {
	t.Helper()
	op := stores.Operation(t, "orders", overload.NewPool(t, 1, 50*time.Millisecond), idem.AtMostOnce, idem.WithLoadShedding(time.Second))
	handle, err := idemqueue.Handler(op, "charge", keyOf, func(context.Context, message) error { return nil }, byCents)
	testenv.Must(t, err)

	var workers sync.WaitGroup
	var taken, acknowledged atomic.Int64
	for i := range 100 {
		workers.Go(func() {
			time.Sleep(time.Duration(i) * 10 * time.Millisecond)
			for n := taken.Add(1); n <= messages; n = taken.Add(1) {
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				if handle(ctx, message{Header: strconv.FormatInt(n, 10)}).Action == idemqueue.Ack {
					acknowledged.Add(1)
				}
				cancel()
			}
		})
	}
	workers.Wait()
	testenv.Must(t, op.Drain(t.Context()))
	return acknowledged.Load()
}

func TestMessagesKeepTheirPlaceWhileTheStoreIsReplying(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if got := handleBacklog(t, 400, 25*time.Second); got != 400 {
			t.Errorf("got %d acknowledgments, want 400", got)
		}
	})
}

func TestMessagesThatAreAboutToTimeOutDoNotUseUpTheStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if got := handleBacklog(t, 800, 6*time.Second); got < 320 {
			t.Errorf("got %d acknowledgments, want at least 320", got)
		}
	})
}

// batchBacklog is 30 seconds of a store's work, in the batches that six consumers received.
type batchBacklog struct {
	op      *idem.Operation
	handle  func(context.Context, []message) []idemqueue.Decision
	batches [][]message

	mu   sync.Mutex
	runs map[string]int
}

const batchBacklogSize = 600

func newBatchBacklog(t *testing.T) *batchBacklog {
	t.Helper()
	b := &batchBacklog{batches: make([][]message, 6), runs: map[string]int{}}
	for i := range batchBacklogSize {
		consumer := i % len(b.batches)
		b.batches[consumer] = append(b.batches[consumer], message{Header: strconv.Itoa(i)})
	}

	// Under AtMostOnce, an interrupted handler loses its message.
	b.op = stores.Operation(t, "orders", overload.NewPool(t, 2, 50*time.Millisecond), idem.AtMostOnce, idem.WithLoadShedding(time.Second))
	var err error
	b.handle, err = idemqueue.BatchHandler(b.op, "charge", keyOf, func(ctx context.Context, m message) error {
		time.Sleep(100 * time.Millisecond)
		b.mu.Lock()
		defer b.mu.Unlock()
		b.runs[m.Header]++
		return ctx.Err()
	}, byCents)
	testenv.Must(t, err)
	return b
}

// deliver hands each batch to its consumer, and keeps the messages that need a retry. A timeout of
// 0 means none.
func (b *batchBacklog) deliver(ctx context.Context, t *testing.T, timeout time.Duration) {
	t.Helper()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	var consumers sync.WaitGroup
	for consumer, batch := range b.batches {
		consumers.Go(func() {
			b.batches[consumer] = nil
			for i, d := range b.handle(ctx, batch) {
				if d.Action == idemqueue.Retry {
					b.batches[consumer] = append(b.batches[consumer], batch[i])
				} else if d.Err != nil {
					t.Errorf("got %+v, want a retry or a plain Ack", d)
				}
			}
		})
	}
	consumers.Wait()
}

func (b *batchBacklog) wantEachHandledOnce(t *testing.T) {
	t.Helper()
	for i := range batchBacklogSize {
		if got := b.runs[strconv.Itoa(i)]; got != 1 {
			t.Errorf("message %d was handled %d times, want once", i, got)
		}
	}
	if left := slices.Concat(b.batches...); len(left) > 0 {
		t.Errorf("%d messages need another delivery, want none", len(left))
	}
}

func TestBacklogOfBatchesIsHandledInOneDelivery(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			b := newBatchBacklog(t)
			b.deliver(t.Context(), t, timeout)
			b.wantEachHandledOnce(t)
		})
	}
}

func TestStopDoesNotWaitForTheMessagesAtTheGate(t *testing.T) {
	t.Parallel()
	for _, timeout := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			b := newBatchBacklog(t)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			const backlogAge = 12 * time.Second // too long to count as a burst
			stopAt := time.Now().Add(backlogAge)
			time.AfterFunc(backlogAge, stop)

			b.deliver(idemqueue.StopWithin(ctx, 20*time.Second), t, timeout)
			testenv.Must(t, b.op.Drain(t.Context())) // the claims that the stop interrupted are released in the background
			if took := time.Since(stopAt); took < 0 || took > 5*time.Second {
				t.Errorf("with a timeout of %v, the stop took %v; want at most 5s", timeout, took)
			}
			b.deliver(t.Context(), t, timeout)
			b.wantEachHandledOnce(t)
		})
	}
}
