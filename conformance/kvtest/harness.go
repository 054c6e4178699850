package kvtest

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
)

// clockSkew is the difference between two handles' clocks. It's short so that leases still expire
// in tests that run in real time.
const clockSkew = 5 * time.Millisecond

// Harness returns the harness that [Run] uses to test the driver, which you can pass to
// histories.Check to test random programs. Every other handle's clock is ahead by the maximum skew
// that the driver allows.
func (c Config) Harness() conformance.Harness {
	h := &harness{config: c}
	suite := conformance.Harness{Open: h.open, Peer: h.openPeerDriver, Advance: h.advance, Contains: h.contains}
	if c.Reopen != nil {
		suite.Reopen = h.reopen
	}
	return suite
}

type harness struct {
	config        Config
	storesByOwner sync.Map // maps a testing.TB, and each of its drivers, to their *testStore
}

// testStore holds one test case's backend and clock.
type testStore struct {
	backend     idemkv.Backend
	clockOffset atomic.Int64 // how far the clocks were moved
	peerCount   atomic.Int64
}

func (h *harness) open(t testing.TB) driver.Driver {
	t.Helper()
	p := &testStore{backend: h.config.open(t)}
	h.storesByOwner.Store(t, p)
	t.Cleanup(func() { h.storesByOwner.Delete(t) })
	return h.newDriver(t, p, p.backend, 0)
}

func (h *harness) openPeerDriver(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	p := h.storeFor(t, d)
	return h.newDriver(t, p, h.config.openSecondClient(t, p.backend), time.Duration(p.peerCount.Add(1)%2)*clockSkew)
}

func (h *harness) reopen(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	p := h.storeFor(t, d)
	p.backend = h.config.reopen(t, p.backend)
	return h.newDriver(t, p, p.backend, 0)
}

// newDriver returns a driver whose clock runs ahead of the testStore's by offset.
func (h *harness) newDriver(t testing.TB, p *testStore, b idemkv.Backend, offset time.Duration) driver.Driver {
	t.Helper()
	gated := &closableBackend{backend: b}
	clock := func() time.Time { return time.Now().Add(time.Duration(p.clockOffset.Load()) + offset) }
	store := h.config.newStore(t, gated, idemkv.WithClock(clock), idemkv.WithClockSkew(clockSkew))

	h.storesByOwner.Store(store, p)
	t.Cleanup(func() {
		gated.close()
		h.storesByOwner.Delete(store)
	})
	return store
}

func (h *harness) storeFor(t testing.TB, of any) *testStore {
	t.Helper()
	found, _ := h.storesByOwner.Load(of)
	p, ok := found.(*testStore)
	if !ok {
		t.Fatal("kvtest: store was not opened by this harness")
	}
	return p
}

func (h *harness) advance(t testing.TB, d time.Duration) {
	t.Helper()
	h.storeFor(t, t).clockOffset.Add(int64(d))
}

// contains reports whether any record's value contains the text. It reads the backend directly,
// bypassing the driver.
func (h *harness) contains(t testing.TB, d driver.Driver, text []byte) bool {
	t.Helper()
	b := h.storeFor(t, d).backend
	keys, err := scanAll(t.Context(), b, "r/", "r/", 100)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		value, _, err := b.Get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(value, text) {
			return true
		}
	}
	return false
}

// closableBackend keeps the driver's background sweep of expired records from using a backend after
// its test ends.
type closableBackend struct {
	backend idemkv.Backend

	mu     sync.RWMutex // each request holds it for reading
	closed bool
}

var errTestEnded = errors.New("the test has ended")

// close waits for requests in progress and refuses all later ones.
func (g *closableBackend) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

func (g *closableBackend) Get(ctx context.Context, key string) ([]byte, string, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil, "", errTestEnded
	}
	return g.backend.Get(ctx, key)
}

func (g *closableBackend) Put(ctx context.Context, key string, value []byte, revision string) (string, bool, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return "", false, errTestEnded
	}
	return g.backend.Put(ctx, key, value, revision)
}

func (g *closableBackend) Delete(ctx context.Context, key, revision string) (bool, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return false, errTestEnded
	}
	return g.backend.Delete(ctx, key, revision)
}

func (g *closableBackend) Scan(ctx context.Context, folder, after string, limit int) ([]string, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil, errTestEnded
	}
	return g.backend.Scan(ctx, folder, after, limit)
}
