// Package sharedpool lets stores whose URLs differ only in #NAME use the same connections, which
// they need for a nested ExactlyOnce call to join its caller's transaction.
//
// Package idemconfig puts a [Set] in the context that opens its stores. Without one, every store has
// its own pool, as callers of stores.Open expect.
package sharedpool

import (
	"context"
	"sync"
)

// Set holds open pools by their addresses. Its zero value is empty, and it's safe for concurrent
// use.
type Set struct {
	mu        sync.Mutex
	byAddress map[string]*entry
}

type entry struct {
	pool  any
	close func() error
	users int
}

type setKey struct{}

// Into returns a context in which [Acquire] uses s.
func (s *Set) Into(ctx context.Context) context.Context { return context.WithValue(ctx, setKey{}, s) }

// Acquire returns the pool for an address, and calls open unless it's already in ctx's [Set]. The
// pool is closed once all of its users have called release. An address must always have the same
// type of pool, and open must not wait for a server.
func Acquire[P any](ctx context.Context, address string, open func() (P, func() error, error)) (pool P, release func() error, err error) {
	s, ok := ctx.Value(setKey{}).(*Set)
	if !ok {
		return open()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.byAddress[address]
	if e == nil {
		e = new(entry)
		if e.pool, e.close, err = open(); err != nil {
			return pool, nil, err
		}
		if s.byAddress == nil {
			s.byAddress = map[string]*entry{}
		}
		s.byAddress[address] = e
	}
	e.users++
	pool, _ = e.pool.(P)
	return pool, sync.OnceValue(func() error { return s.release(address, e) }), nil
}

func (s *Set) release(address string, e *entry) error {
	s.mu.Lock()
	e.users--
	isLast := e.users == 0
	if isLast {
		delete(s.byAddress, address)
	}
	s.mu.Unlock()

	if !isLast {
		return nil
	}
	return e.close()
}
