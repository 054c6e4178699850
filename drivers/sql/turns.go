package idemsql

import (
	"container/list"
	"context"
	"sync"
)

// turns lets no more requests into a pool than it has connections. The others wait here, in the order of their arrival.
// Batches have a queue of their own, which gets every other turn, because many callers wait for each of them.
//
// That has three reasons. The wait for a turn does not count as silence. A check of silent connections can go first.
// And database/sql opens the connections for its own waiters in one goroutine and without a time limit, so a single
// handshake that gets no answer would block them all for ever.
type turns struct {
	size func() int // how many connections the pool may have; 0: no limit

	mu     sync.Mutex
	taken  int
	queues [2]list.List // of chan error
	next   queue        // the queue that gets the next turn, unless it is empty
}

// queue is the index of a queue.
type queue uint8

const (
	forCalls queue = iota
	forBatches
)

// take waits for a turn. Unless it returns an error, the caller must call leave.
func (t *turns) take(ctx context.Context, q queue) error {
	size := t.size()
	t.mu.Lock()
	t.admit(size) // the pool may have grown
	if t.hasRoom(size) {
		t.taken++
		t.mu.Unlock()
		return nil
	}
	turn := make(chan error, 1)
	waiter := t.queues[q].PushBack(turn)
	t.mu.Unlock()

	select {
	case err := <-turn:
		return err
	case <-ctx.Done():
	}

	t.mu.Lock()
	t.queues[q].Remove(waiter)
	t.mu.Unlock()
	if len(turn) > 0 && <-turn == nil {
		t.leave()
	}
	return ctx.Err()
}

// takeAtOnce takes a turn even if there is none, so that no waiter gets the next connection that becomes free.
func (t *turns) takeAtOnce() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken++
}

// leave ends a turn.
func (t *turns) leave() {
	size := t.size()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken--
	t.admit(size)
}

// fail makes all waiters return err.
func (t *turns) fail(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.hasWaiters() {
		t.wakeNext(err)
	}
}

// admit gives the free turns to waiters. The caller holds t.mu, as for the methods below.
func (t *turns) admit(size int) {
	for t.hasWaiters() && t.hasRoom(size) {
		t.taken++
		t.wakeNext(nil)
	}
}

func (t *turns) hasRoom(size int) bool { return size == 0 || t.taken < size }

func (t *turns) hasWaiters() bool { return t.queues[forCalls].Len()+t.queues[forBatches].Len() > 0 }

func (t *turns) wakeNext(err error) {
	if t.queues[t.next].Len() == 0 {
		t.next ^= 1
	}
	q := &t.queues[t.next]
	t.next ^= 1
	if turn, ok := q.Remove(q.Front()).(chan error); ok {
		turn <- err
	}
}
