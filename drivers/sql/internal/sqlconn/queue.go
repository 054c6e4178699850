package sqlconn

import (
	"container/list"
	"context"
	"sync"
)

// queue lets no more requests into a pool than it has connections. The others wait for a slot, in the order of their
// arrival. Batches have a line of their own, which gets every other slot, because many callers wait for each of them.
//
// database/sql opens the connections for its own waiters in one goroutine and without a time limit, so a single
// handshake that gets no answer would block them all for ever.
type queue struct {
	size func() int // how many connections the pool may have; 0: no limit

	mu    sync.Mutex
	taken int
	lines [2]list.List // of chan struct{}, which is closed when its waiter has a slot
	next  line         // the line that gets the next slot, unless it is empty
}

// line is the index of a line of waiters.
type line uint8

const (
	forCalls line = iota
	forBatches
)

// take waits for a slot. Unless it returns an error, the caller must call leave.
func (q *queue) take(ctx context.Context, l line) error {
	size := q.size()
	q.mu.Lock()
	q.admit(size) // the pool may have grown
	if q.hasRoom(size) {
		q.taken++
		q.mu.Unlock()
		return nil
	}
	admitted := make(chan struct{})
	waiter := q.lines[l].PushBack(admitted)
	q.mu.Unlock()

	select {
	case <-admitted:
		return nil
	case <-ctx.Done():
	}

	q.mu.Lock()
	q.lines[l].Remove(waiter)
	q.mu.Unlock()
	if isClosed(admitted) {
		q.leave()
	}
	return ctx.Err()
}

// leave frees a slot.
func (q *queue) leave() {
	size := q.size()
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken--
	q.admit(size)
}

// admit gives the free slots to waiters. The caller holds q.mu, as for the methods below.
func (q *queue) admit(size int) {
	for q.hasWaiters() && q.hasRoom(size) {
		q.taken++
		q.wakeNext()
	}
}

func (q *queue) hasRoom(size int) bool { return size == 0 || q.taken < size }

func (q *queue) hasWaiters() bool { return q.lines[forCalls].Len()+q.lines[forBatches].Len() > 0 }

func (q *queue) wakeNext() {
	if q.lines[q.next].Len() == 0 {
		q.next ^= 1
	}
	waiters := &q.lines[q.next]
	q.next ^= 1
	if admitted, ok := waiters.Remove(waiters.Front()).(chan struct{}); ok {
		close(admitted)
	}
}
