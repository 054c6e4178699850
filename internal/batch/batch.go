// Package batch lets concurrent requests to a store share a round trip.
//
// A [Batcher] has a few lanes. While one is free, a request is sent at once by its own goroutine. Requests that find
// no free lane wait, and leave together in the next one.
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
)

// Send sends a batch, and writes the answers into its requests. It calls take once, as late as it can, to get the
// requests whose callers still wait. ctx has no values, and ends when no caller waits any more.
type Send[T any] func(ctx context.Context, take func() []T)

// Batcher forms batches. It may be used concurrently.
type Batcher[T any] struct {
	send Send[T]

	mu   sync.Mutex
	free int       // lanes
	next *group[T] // nil: no request waits for a lane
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

// New returns a Batcher with the given number of lanes.
func New[T any](lanes int, send Send[T]) *Batcher[T] {
	return &Batcher[T]{send: send, free: lanes}
}

// Do calls finish after the request has been in a batch, or instead of that. If the request has no answer, finish is to
// send it alone.
//
// If ctx ends while the request is being sent, Do returns ctx.Err() and does not call finish. The request may still
// take effect, and the caller must not touch it.
func (b *Batcher[T]) Do(ctx context.Context, request T, finish func()) error {
	if ctx.Err() != nil {
		finish()
		return nil //nolint:nilerr // nothing was sent, and finish reports the error
	}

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
	if b.free > 0 {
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
	if b.next == nil {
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
