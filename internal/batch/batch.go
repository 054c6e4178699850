// Package batch lets concurrent requests to a store share a round trip.
//
// While a [Batcher] has few callers, each sends its own request. In a crowd, all requests join batches. Only a few
// batches are under way at a time, each in a lane, and the next one grows until a lane is free.
package batch

import (
	"context"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/internal/traits"
)

const (
	// Size is the most requests in a batch. A full batch does not wait for a lane.
	Size = 64

	// Stall is the time after which a lane is free again, although its batch has not returned.
	Stall = 50 * time.Millisecond

	// crowdMemory bridges the pauses between bursts. Without it, the first callers of each would be sent alone.
	crowdMemory = time.Second
)

// Send sends a batch, and writes the answers into its requests. It calls take once, as late as it can, to get the
// requests whose callers still wait. ctx has no values, and ends when no caller waits any more.
type Send[T any] func(ctx context.Context, take func() []T)

// Limits say when requests wait for a batch. With the zero value, they wait until they fill one.
type Limits struct {
	Lanes  int
	Few    int64         // so many concurrent callers do not wait: over a network, that would cost more than it saves
	Linger time.Duration // how long a batch that has a lane waits for more members
}

// Batcher forms batches. It may be used concurrently.
type Batcher[T any] struct {
	// Log is where a panic is reported. It may be nil, and must be set before the first request.
	Log *traits.Log

	send    Send[T]
	limits  Limits
	callers atomic.Int64
	stopped atomic.Bool // a batch has panicked

	mu      sync.Mutex
	free    int       // lanes; below 0 if full batches have not waited for one
	next    *group[T] // the batch that accepts members; may be nil
	crowded time.Time // when there last were more than a few callers
}

// group is a batch. Batcher.mu guards its fields.
type group[T any] struct {
	members []member[T]
	waiting int                // the members that have not given up
	cancel  context.CancelFunc // nil until the batch has started
	taken   bool
	done    chan struct{}
}

type member[T any] struct {
	request T
	gaveUp  bool
}

// New returns a Batcher.
func New[T any](limits Limits, send Send[T]) *Batcher[T] {
	return &Batcher[T]{send: send, limits: limits, free: limits.Lanes}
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

// Accepts reports whether a request with this context may enter. Otherwise the caller sends it alone.
func (b *Batcher[T]) Accepts(ctx context.Context) bool { return ctx.Err() == nil && !b.stopped.Load() }

// Enter returns after the request has been in a batch, or at once if there is no crowd. If the request has no answer, the
// caller sends it alone. Then it calls [Batcher.Leave], also after an error.
//
// If ctx ends while the request is being sent, Enter returns ctx.Err(). The request may still take effect, and the caller
// must not touch it.
func (b *Batcher[T]) Enter(ctx context.Context, request T) error {
	b.callers.Add(1)
	if g, place := b.join(request); g != nil {
		select {
		case <-g.done:
		case <-ctx.Done():
			if taken := b.giveUp(g, place); taken {
				return ctx.Err()
			}
		}
	}
	return nil
}

// Leave ends what Enter began: the caller no longer counts towards a crowd.
func (b *Batcher[T]) Leave() { b.callers.Add(-1) }

// join adds the request to the next batch. It returns nil if there is no crowd.
func (b *Batcher[T]) join(request T) (g *group[T], place int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if callers := b.callers.Load(); callers > b.limits.Few {
		b.crowded = time.Now()
	} else if callers == 1 || time.Since(b.crowded) > crowdMemory {
		return nil, 0
	}

	if b.next == nil {
		b.next = &group[T]{done: make(chan struct{})}
	}
	g = b.next
	g.members = append(g.members, member[T]{request: request})
	g.waiting++

	full := len(g.members) == Size
	if full || b.free > 0 {
		b.start(g)
	}
	if full {
		b.seal(g)
	}
	return g, len(g.members) - 1
}

// giveUp removes a member from its batch, and reports whether its request was taken before.
func (b *Batcher[T]) giveUp(g *group[T], place int) (taken bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.members[place].gaveUp = true
	g.waiting--
	if g.waiting == 0 {
		b.seal(g)
		if g.cancel != nil {
			g.cancel()
		}
	}
	return g.taken
}

// seal closes g to new members. The caller holds b.mu.
func (b *Batcher[T]) seal(g *group[T]) {
	if b.next == g {
		b.next = nil
	}
}

// start gives g a lane, unless it has one. The caller holds b.mu.
func (b *Batcher[T]) start(g *group[T]) {
	if g.cancel != nil {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	b.free--
	go func() {
		defer cancel()
		b.run(ctx, g)
	}()
}

func (b *Batcher[T]) run(ctx context.Context, g *group[T]) {
	// Callers come in waves, because a batch answers many at once. The first of a wave must not leave alone.
	runtime.Gosched()
	time.Sleep(b.limits.Linger)

	passLane := sync.OnceFunc(func() { b.passLane(g) })
	stalled := time.AfterFunc(Stall, passLane)
	b.sendOrStop(ctx, g)
	stalled.Stop()
	passLane()
	close(g.done)
}

// sendOrStop sends g. After a panic, which no caller could recover, all requests are sent alone.
func (b *Batcher[T]) sendOrStop(ctx context.Context, g *group[T]) {
	defer func() {
		if cause := recover(); cause != nil && !b.stopped.Swap(true) {
			b.Log.Logger().ErrorContext(ctx, "idem: a shared request has panicked, so calls now send their own: "+
				"let the hooks of the client accept a context without values", "panic", cause, "stack", string(debug.Stack()))
		}
	}()
	if !b.stopped.Load() {
		b.send(ctx, func() []T { return b.take(g) })
	}
}

func (b *Batcher[T]) take(g *group[T]) []T {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seal(g)
	g.taken = true

	requests := make([]T, 0, g.waiting)
	for _, m := range g.members {
		if !m.gaveUp {
			requests = append(requests, m.request)
		}
	}
	return requests
}

// passLane gives the lane of g to the next batch.
func (b *Batcher[T]) passLane(g *group[T]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seal(g)
	b.free++
	if b.free > 0 && b.next != nil {
		b.start(b.next)
	}
}
