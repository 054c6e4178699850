// Package relay passes requests from a [testing/synctest] bubble to a store outside it. Unlike
// package bubblestore, it imports no database client, so a driver's own module can use it.
package relay

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
)

// Server is a store with every ability that a [Store] passes on.
type Server interface {
	driver.Driver
	driver.Inspector
	driver.Lister
	driver.Purger
	driver.Resolver
	driver.Resumer
	driver.StepKeeper
	driver.BegunStepKeeper
}

// Store is one process's connection to a real store, for use inside the bubble.
type Store struct {
	server   Server
	requests chan request
	handled  chan struct{}

	isKilled     atomic.Bool
	requestsLeft atomic.Int64 // the process is killed when a request brings this to zero
}

type request struct {
	bubbleTime time.Time
	send       func(context.Context)
}

// Run runs test in a bubble. Before each request, catchUp receives the bubble's time, and must move
// the server's clock forward to it.
func Run(t *testing.T, server Server, catchUp func(time.Time), test func(*testing.T, *Store)) {
	t.Helper()

	store := newStore(t, server, catchUp)
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now)) // a bubble begins in the year 2000
		test(t, store)
	})
}

// Direct returns a connection to a store that lives inside the bubble.
func Direct(server Server) *Store { return &Store{server: server} }

// newStore starts the goroutine that sends requests from outside the bubble, where the clients'
// own goroutines and timers are. The bubble's clock stands still while a caller waits for it.
func newStore(tb testing.TB, server Server, catchUp func(time.Time)) *Store {
	tb.Helper()

	s := &Store{server: server, requests: make(chan request), handled: make(chan struct{})}
	var sender sync.WaitGroup
	sender.Go(func() {
		for r := range s.requests {
			catchUp(r.bubbleTime)
			r.send(tb.Context())
			s.handled <- struct{}{}
		}
	})
	tb.Cleanup(func() {
		close(s.requests)
		sender.Wait()
	})

	return s
}

// NewProcess returns another connection to the same store.
func (s *Store) NewProcess() *Store {
	return &Store{server: s.server, requests: s.requests, handled: s.handled}
}

// Kill makes this connection's later requests fail, so that its claims are left behind as in a crash.
func (s *Store) Kill() { s.isKilled.Store(true) }

// KillAtRequest kills the process just before the nth request from now, counting from 1.
func (s *Store) KillAtRequest(n int) { s.requestsLeft.Store(int64(n)) }

// IsKilled reports whether the process has been killed.
func (s *Store) IsKilled() bool { return s.isKilled.Load() }

var errKilled = errors.New("the process was killed")

func send[P, R any](ctx context.Context, s *Store, method func(context.Context, P) (R, error), p P) (res R, err error) {
	if s.requestsLeft.Add(-1) == 0 {
		s.Kill()
	}
	switch {
	case s.isKilled.Load():
		return res, errKilled
	case ctx.Err() != nil:
		return res, ctx.Err()
	case s.requests == nil:
		return method(ctx, p)
	}
	s.requests <- request{bubbleTime: time.Now(), send: func(ctx context.Context) { res, err = method(ctx, p) }}
	<-s.handled

	return res, err
}

// Capabilities implements [driver.Driver].
func (s *Store) Capabilities() driver.Capabilities { return s.server.Capabilities() }

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return send(ctx, s, s.server.Claim, p)
}

// Complete implements [driver.Driver].
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return send(ctx, s, s.server.Complete, p)
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return send(ctx, s, s.server.Release, p)
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return send(ctx, s, s.server.Renew, p)
}

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return send(ctx, s, s.server.Inspect, p)
}

// List implements [driver.Lister].
func (s *Store) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	return send(ctx, s, s.server.List, p)
}

// Purge implements [driver.Purger].
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	return send(ctx, s, s.server.Purge, p)
}

// Resolve implements [driver.Resolver].
func (s *Store) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	return send(ctx, s, s.server.Resolve, p)
}

// Unfinished implements [driver.Resumer].
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	return send(ctx, s, s.server.Unfinished, p)
}

// Postpone implements [driver.Resumer].
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	return send(ctx, s, s.server.Postpone, p)
}

// Steps implements [driver.StepKeeper].
func (s *Store) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	return send(ctx, s, s.server.Steps, p)
}

// BegunSteps implements [driver.BegunStepKeeper].
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	return send(ctx, s, s.server.BegunSteps, p)
}
