// Package batch lets concurrent requests to a store share a round trip.
//
// A [Batcher] has a few lanes. While one is free, or there are few callers, a request is sent at once by its own
// goroutine. Other requests wait, and leave together in the next free lane.
package batch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Size is the most requests in a batch. A full batch does not wait for a lane.
	Size = 64

	// Stall is the time after which a lane is free again, although its request has not returned.
	Stall = 50 * time.Millisecond

	// crowdMemory bridges the moments in which the callers of a busy store have just been answered.
	crowdMemory = 100 * time.Millisecond
)

// Send sends a batch, and writes the answers into its requests. It calls take once, as late as it can, to get the
// requests whose callers still wait. ctx has no values, and ends when no caller waits any more.
type Send[T any] func(ctx context.Context, take func() []T)

// Batcher forms batches. It may be used concurrently.
type Batcher[T any] struct {
	send    Send[T]
	few     int64
	callers atomic.Int64

	mu   sync.Mutex
	free int       // lanes; below 0 if callers have not waited for one
	next *group[T] // nil: no request waits for a lane

	crowded time.Time // when there last were more than a few callers
}

// group is a batch. Its members do not change after it has left the Batcher.
type group[T any] struct {
	members []*member[T]
	done    chan struct{}

	waiting int                // guarded by Batcher.mu
	cancel  context.CancelFunc // likewise; nil until the batch has started
}

type member[T any] struct {
	request T
	decided atomic.Bool // set by take or by the caller that gives up, whichever is first
}

// Limits say when requests wait for a batch. With the zero value, they wait until they fill one.
type Limits struct {
	Lanes int
	Few   int64 // so many concurrent callers do not wait: over a network, that would cost more than it saves
}

// New returns a Batcher.
func New[T any](limits Limits, send Send[T]) *Batcher[T] {
	return &Batcher[T]{send: send, free: limits.Lanes, few: limits.Few}
}

// Do calls finish after the request has been in a batch, or instead of that. If the request has no answer, finish is to
// send it alone.
//
// If ctx ends while the request is being sent, Do returns ctx.Err() and does not call finish. The request may still
// take effect, and the caller must not touch it.
func (b *Batcher[T]) Do(ctx context.Context, request T, finish func()) error {
	if ctx.Err() != nil {
		finish()
		return nil // nothing was sent, and finish reports the error
	}

	b.callers.Add(1)
	defer b.callers.Add(-1)
	g, m := b.join(request)
	if g == nil {
		b.inLane(finish)
		return nil
	}

	select {
	case <-g.done:
	case <-ctx.Done():
		taken := m.decided.Swap(true)
		b.giveUp(g)
		if taken {
			return ctx.Err()
		}
	}
	finish()
	return nil
}

// join adds the request to the next batch, or takes a free lane and returns nil.
func (b *Batcher[T]) join(request T) (*group[T], *member[T]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.callers.Load() > b.few {
		b.crowded = time.Now()
	}
	if b.free > 0 || b.next == nil && time.Since(b.crowded) > crowdMemory {
		b.free--
		return nil, nil
	}

	if b.next == nil {
		b.next = &group[T]{done: make(chan struct{})}
	}
	g := b.next
	m := &member[T]{request: request}
	g.members = append(g.members, m)
	g.waiting++
	if len(g.members) == Size {
		go b.detach()()
	}
	return g, m
}

func (b *Batcher[T]) giveUp(g *group[T]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	g.waiting--
	switch {
	case g.waiting > 0:
	case g == b.next:
		b.next = nil
	default:
		g.cancel()
	}
}

// inLane runs f in a lane that the caller has taken, and passes the lane on.
func (b *Batcher[T]) inLane(f func()) {
	stalled := time.AfterFunc(Stall, b.passLane)
	defer func() {
		if stalled.Stop() {
			b.passLane()
		}
	}()
	f()
}

func (b *Batcher[T]) passLane() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next == nil || b.free < 0 {
		b.free++
		return
	}
	go b.inLane(b.detach())
}

// detach closes the next batch to new members, and returns the function that sends it. The caller holds b.mu.
func (b *Batcher[T]) detach() func() {
	ctx, cancel := context.WithCancel(context.Background())
	g := b.next
	g.cancel = cancel
	b.next = nil

	return func() {
		defer cancel()
		b.send(ctx, g.take)
		close(g.done)
	}
}

func (g *group[T]) take() []T {
	requests := make([]T, 0, len(g.members))
	for _, m := range g.members {
		if !m.decided.Swap(true) {
			requests = append(requests, m.request)
		}
	}
	return requests
}
