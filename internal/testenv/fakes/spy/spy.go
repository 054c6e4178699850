// Package spy has a memory store that counts its requests and can make them fail. It imports no
// other store, so the tests of packages that every program links can use it without adding clients
// to users' module files.
package spy

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
)

// Driver is a memory store that behaves like a server. A process can crash and leave its lease
// behind, so leases must be renewed.
type Driver struct {
	*idemmemory.Store

	// Use Set to change a hook while the store is in use.
	mu                                   sync.Mutex
	ClaimHooks                           []Hook // a queue, from which each claim takes the next hook
	CompleteHook, ReleaseHook, RenewHook Hook   // called for every such request

	Claims, Completions, Releases, Renewals atomic.Int64 // the number of requests so far
}

// Hook intercepts a request to the store, and can make it fail before or after it takes effect.
// Calling do sends the request with ctx, so it no longer reaches the store once ctx is done.
type Hook func(ctx context.Context, do func() error) error

// ErrCut is the error of [Fails] and [Loses].
var ErrCut = errors.New("connection cut")

// Fails is a [Hook] that returns an error without sending the request.
func Fails(context.Context, func() error) error { return ErrCut }

// Loses is a [Hook] that sends the request and loses the reply.
func Loses(_ context.Context, do func() error) error {
	_ = do()
	return ErrCut
}

// New returns an empty store without hooks.
func New(tb testing.TB) *Driver {
	tb.Helper()
	store, err := idemmemory.New()
	testenv.Must(tb, err)
	return &Driver{Store: store}
}

// Set replaces one of the store's hooks.
func (s *Driver) Set(which *Hook, h Hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*which = h
}

// Capabilities implements [driver.Driver].
func (s *Driver) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.Ephemeral = false
	return caps
}

// Claim implements [driver.Driver].
func (s *Driver) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.Claims.Add(1)
	return send(ctx, s.nextClaimHook(), s.Store.Claim, p)
}

// Complete implements [driver.Driver].
func (s *Driver) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	s.Completions.Add(1)
	return send(ctx, s.get(&s.CompleteHook), s.Store.Complete, p)
}

// Release implements [driver.Driver].
func (s *Driver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	s.Releases.Add(1)
	return send(ctx, s.get(&s.ReleaseHook), s.Store.Release, p)
}

// Renew implements [driver.Driver].
func (s *Driver) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	s.Renewals.Add(1)
	return send(ctx, s.get(&s.RenewHook), s.Store.Renew, p)
}

func (s *Driver) nextClaimHook() (h Hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.ClaimHooks) > 0 {
		h, s.ClaimHooks = s.ClaimHooks[0], s.ClaimHooks[1:]
	}
	return h
}

func (s *Driver) get(which *Hook) Hook {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *which
}

// send makes a request through h, which may be nil.
func send[P, R any](ctx context.Context, h Hook, request func(context.Context, P) (R, error), p P) (res R, err error) {
	if h == nil {
		return request(ctx, p)
	}
	err = h(ctx, func() error {
		res, err = request(ctx, p)
		return err
	})
	return res, err
}
