// Package apitest_test tests package idem through its API. `make cover` measures how much of that package the tests reach.
package apitest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

var errDeclined = errors.New("declined")

// newOperation returns an operation with its own memory store.
func newOperation(tb testing.TB, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return operationOn(tb, stores.Memory(tb), g, opts...)
}

func operationOn(tb testing.TB, d driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	tb.Helper()
	return stores.Operation(tb, "payments", d, g, opts...)
}

// spy is a memory store that behaves like a server: a process can die and leave
// its lease behind, so leases must be renewed. It counts its requests. Hooks
// can make a request fail, before or after it has taken effect.
type spy struct {
	*idemmemory.Store

	mu                          sync.Mutex
	claims                      []hook // a queue: each claim uses the next hook
	completes, releases, renews hook   // called for every such request

	claimed, completed, released, renewed atomic.Int64
}

// hook intercepts a request to the store. Calling do sends the request.
type hook func(ctx context.Context, do func() error) error

func newSpy(tb testing.TB) *spy { tb.Helper(); return &spy{Store: stores.Memory(tb)} }

func (s *spy) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.Ephemeral = false
	return caps
}

func (s *spy) Claim(ctx context.Context, p driver.ClaimParams) (res driver.ClaimResult, err error) {
	s.claimed.Add(1)
	err = run(ctx, s.next(), func() error {
		res, err = s.Store.Claim(ctx, p)
		return err
	})
	return res, err
}

func (s *spy) next() (h hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.claims) > 0 {
		h, s.claims = s.claims[0], s.claims[1:]
	}
	return h
}

func (s *spy) set(which *hook, h hook) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*which = h
}

func (s *spy) get(which *hook) hook {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *which
}

func (s *spy) Complete(ctx context.Context, p driver.CompleteParams) (res driver.CompleteResult, err error) {
	s.completed.Add(1)
	err = run(ctx, s.get(&s.completes), func() error {
		res, err = s.Store.Complete(ctx, p)
		return err
	})
	return res, err
}

func (s *spy) Release(ctx context.Context, p driver.ReleaseParams) (res driver.ReleaseResult, err error) {
	s.released.Add(1)
	err = run(ctx, s.get(&s.releases), func() error {
		res, err = s.Store.Release(ctx, p)
		return err
	})
	return res, err
}

func (s *spy) Renew(ctx context.Context, p driver.RenewParams) (res driver.RenewResult, err error) {
	s.renewed.Add(1)
	err = run(ctx, s.get(&s.renews), func() error {
		res, err = s.Store.Renew(ctx, p)
		return err
	})
	return res, err
}

func run(ctx context.Context, h hook, do func() error) error {
	if h == nil {
		return do()
	}
	return h(ctx, do)
}

var errCut = errors.New("connection cut")

// fails returns an error without sending the request.
func fails(context.Context, func() error) error { return errCut }

// loses sends the request and loses the reply.
func loses(_ context.Context, do func() error) error { _ = do(); return errCut }

type receipt struct {
	Amount int
	ID     string
}

// charge is a function that counts its runs.
type charge struct {
	runs atomic.Int64
	err  error
}

func (c *charge) run(context.Context) (receipt, error) {
	n := c.runs.Add(1)
	return receipt{Amount: int(n), ID: "ch"}, c.err
}

// wantError fails the test unless err is an *idem.Error with the given reason.
func wantError(tb testing.TB, err, reason error) {
	tb.Helper()
	_ = idemError(tb, err, reason)
}

// idemError is like wantError, and returns the error.
func idemError(tb testing.TB, err, reason error) *idem.Error {
	tb.Helper()
	var e *idem.Error
	if !errors.As(err, &e) || !errors.Is(err, reason) {
		tb.Fatalf("got the error %v, want %v", err, reason)
	}
	return e
}
