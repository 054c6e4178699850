package idemsql

import (
	"container/list"
	"context"
	"sync"
)

// turns lets no more requests into a pool than it has connections. The others wait here, in the order of their arrival.
//
// That has three reasons. The wait for a turn does not count as silence. A check of silent connections can go first.
// And database/sql opens the connections for its own waiters in one goroutine and without a time limit, so a single
// handshake that gets no answer would block them all for ever.
type turns struct {
	size func() int // how many connections the pool may have; 0: no limit

	mu      sync.Mutex
	taken   int
	waiters list.List // of chan error
}

// take waits for a turn. Unless it returns an error, the caller must call leave.
func (t *turns) take(ctx context.Context) error {
	size := t.size()
	t.mu.Lock()
	t.admit(size) // the pool may have grown
	if t.hasRoom(size) {
		t.taken++
		t.mu.Unlock()
		return nil
	}
	turn := make(chan error, 1)
	waiter := t.waiters.PushBack(turn)
	t.mu.Unlock()

	select {
	case err := <-turn:
		return err
	case <-ctx.Done():
	}

	t.mu.Lock()
	t.waiters.Remove(waiter)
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
	for t.waiters.Len() > 0 {
		t.wakeFirst(err)
	}
}

// admit gives the free turns to waiters. The caller holds t.mu, as for the next two methods.
func (t *turns) admit(size int) {
	for t.waiters.Len() > 0 && t.hasRoom(size) {
		t.taken++
		t.wakeFirst(nil)
	}
}

func (t *turns) hasRoom(size int) bool { return size == 0 || t.taken < size }

func (t *turns) wakeFirst(err error) {
	if turn, ok := t.waiters.Remove(t.waiters.Front()).(chan error); ok {
		turn <- err
	}
}
