// Package batch lets concurrent requests to a store share a round trip.
//
// While a [Batcher] has few concurrent callers, each sends its own request. With many callers, all
// requests join batches. Only a few batches are in flight at a time, each in a send slot, and the
// next batch grows until a slot is free.
//
// This repository's tests put a [Probe] in the context that opens a SQL store, and the SQL driver
// reads it. It isn't an option, because only tests need to force batches.
package batch

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/base/callstack"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

const (
	// Size is the maximum number of requests in a batch. A full batch doesn't wait for a send slot.
	Size = 64

	// Stall is how long a batch can hold its send slot. After that, the slot is freed even if the
	// batch is still in flight.
	Stall = 50 * time.Millisecond

	// keepBatchingFor is how long batching continues once the number of callers drops. Without it,
	// the first requests in each burst would be sent individually.
	keepBatchingFor = time.Second
)

// Send sends a batch and writes each response into its request. It calls take once, as late as
// possible, to collect the requests whose callers are still waiting. ctx carries no values, and is
// canceled once all of the callers stop waiting.
type Send[T any] func(ctx context.Context, take func() []T)

// Limits controls when requests wait for a batch. With the zero value, they wait until the batch is
// full.
type Limits struct {
	Lanes  int           // the number of send slots: how many batches may be in flight at a time
	Few    int64         // up to this many concurrent callers are not batched: over a network, that would cost more than it saves
	Linger time.Duration // how long a batch that has a send slot waits for more members; if set, even a lone caller starts one after a crowd

	NeverStalls bool // a batch keeps its send slot until it ends, and accepts members until it's sent
}

// Batcher groups concurrent requests into batches. It's safe for concurrent use.
type Batcher[T any] struct {
	// Log is where a panic is reported. It may be nil, and must be set before the first request.
	Log *traits.Log

	send     Send[T]
	limits   Limits
	callers  atomic.Int64
	disabled atomic.Bool // set after a batch panics

	mu                sync.Mutex
	freeSendSlots     int              // negative if full batches started without a send slot
	openBatch         *pendingBatch[T] // the batch that accepts members; may be nil
	lastManyCallersAt time.Time        // the last time there were more than limits.Few callers
}

// pendingBatch is a batch that is being filled or sent. Batcher.mu guards its fields.
type pendingBatch[T any] struct {
	members       []batchMember[T]
	activeMembers int                // how many members are still waiting for a result
	cancel        context.CancelFunc // nil until the batch starts
	requestsTaken bool
	done          chan struct{}
}

type batchMember[T any] struct {
	request   T
	cancelled bool
}

// New returns a Batcher.
func New[T any](limits Limits, send Send[T]) *Batcher[T] {
	return &Batcher[T]{send: send, limits: limits, freeSendSlots: limits.Lanes}
}

// Do calls finish between [Batcher.Enter] and [Batcher.Leave], unless Enter returns an error.
func (b *Batcher[T]) Do(ctx context.Context, request T, finish func()) error {
	if !b.Accepts(ctx) {
		finish() // nothing was sent, and finish reports any error
		return nil
	}

	defer b.Leave()
	if err := b.Enter(ctx, request); err != nil {
		return err
	}
	finish()
	return nil
}

// Accepts reports whether a request with this context can be batched. If it can't, the caller sends
// it individually.
func (b *Batcher[T]) Accepts(ctx context.Context) bool { return ctx.Err() == nil && !b.disabled.Load() }

// Enter adds the request to a batch and waits for that batch, or returns immediately if there are
// only a few callers. If the request has no result afterward, the caller sends it individually. The
// caller must then call [Batcher.Leave], even after an error.
//
// If ctx is done while the request is in flight, Enter returns ctx.Err(). The request may still
// take effect, and the caller must not touch it.
func (b *Batcher[T]) Enter(ctx context.Context, request T) error {
	b.callers.Add(1)
	if g, index := b.join(request); g != nil {
		select {
		case <-g.done:
		case <-ctx.Done():
			if taken := b.cancelMember(g, index); taken {
				return ctx.Err()
			}
		}
	}
	return nil
}

// Leave stops counting a caller that [Batcher.Enter] counted as concurrent.
func (b *Batcher[T]) Leave() { b.callers.Add(-1) }

// join adds the request to the open batch. It returns nil if there are too few callers to batch.
func (b *Batcher[T]) join(request T) (g *pendingBatch[T], index int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if callers := b.callers.Load(); callers > b.limits.Few {
		b.lastManyCallersAt = time.Now()
	} else if callers == 1 && b.limits.Linger == 0 || time.Since(b.lastManyCallersAt) > keepBatchingFor {
		return nil, 0
	}

	if b.openBatch == nil {
		b.openBatch = &pendingBatch[T]{done: make(chan struct{})}
	}
	g = b.openBatch
	g.members = append(g.members, batchMember[T]{request: request})
	g.activeMembers++

	full := len(g.members) == Size
	if full || b.freeSendSlots > 0 {
		b.startBatch(g)
	}
	if full {
		b.closeToNewMembers(g)
	}
	return g, len(g.members) - 1
}

// cancelMember removes a member from its batch, and reports whether its request was already taken
// for sending.
func (b *Batcher[T]) cancelMember(g *pendingBatch[T], index int) (taken bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.members[index].cancelled = true
	g.activeMembers--
	if g.activeMembers == 0 {
		b.closeToNewMembers(g)
		if g.cancel != nil {
			g.cancel()
		}
	}
	return g.requestsTaken
}

// closeToNewMembers closes g to new members. The caller holds b.mu.
func (b *Batcher[T]) closeToNewMembers(g *pendingBatch[T]) {
	if b.openBatch == g {
		b.openBatch = nil
	}
}

// startBatch gives g a send slot, unless it has one. The caller holds b.mu.
func (b *Batcher[T]) startBatch(g *pendingBatch[T]) {
	if g.cancel != nil {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	b.freeSendSlots--
	go func() {
		defer cancel()
		b.runBatch(ctx, g)
	}()
}

func (b *Batcher[T]) runBatch(ctx context.Context, g *pendingBatch[T]) {
	// Callers come in bursts, because a batch wakes many at once. Yield, so that the first of a
	// burst is not sent alone.
	runtime.Gosched()
	time.Sleep(b.limits.Linger)

	releaseSlot := sync.OnceFunc(func() { b.releaseSendSlot(g) })
	stalled := time.AfterFunc(Stall, releaseSlot)
	if b.limits.NeverStalls {
		stalled.Stop()
	}
	b.sendAndRecover(ctx, g)
	stalled.Stop()
	releaseSlot()
	close(g.done)
}

// sendAndRecover sends g. No caller could recover from a panic here, so it recovers and disables
// batching, after which all requests are sent individually.
func (b *Batcher[T]) sendAndRecover(ctx context.Context, g *pendingBatch[T]) {
	defer func() {
		if cause := recover(); cause != nil && !b.disabled.Swap(true) {
			b.Log.Logger().ErrorContext(ctx, "idem: a batched request panicked, so batching is now off",
				"hint", "make the client's hooks accept a context without values", "panic", cause, "stack", callstack.WithoutArguments())
		}
	}()
	if !b.disabled.Load() {
		b.send(ctx, func() []T { return b.takeRequests(g) })
	}
}

func (b *Batcher[T]) takeRequests(g *pendingBatch[T]) []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeToNewMembers(g)
	g.requestsTaken = true

	requests := make([]T, 0, g.activeMembers)
	for _, m := range g.members {
		if !m.cancelled {
			requests = append(requests, m.request)
		}
	}
	return requests
}

// releaseSendSlot hands g's send slot to the next batch.
func (b *Batcher[T]) releaseSendSlot(g *pendingBatch[T]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closeToNewMembers(g)
	b.freeSendSlots++
	if b.freeSendSlots > 0 && b.openBatch != nil {
		b.startBatch(b.openBatch)
	}
}

// ExpectCrowd makes the Batcher act as if it had just had many callers, because more are waiting
// elsewhere.
func (b *Batcher[T]) ExpectCrowd() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastManyCallersAt = time.Now()
}
