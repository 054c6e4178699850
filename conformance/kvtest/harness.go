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

// skew is short, so that leases expire in tests that run in real time.
const skew = 5 * time.Millisecond

// Harness returns the harness with which [Run] tests the driver. Pass it to histories.Check, which tests random
// programs. The clock of every second handle is ahead by the whole skew that the driver allows.
func (c Config) Harness() conformance.Harness {
	h := &harness{config: c}
	return conformance.Harness{Open: h.open, Peer: h.peer, Advance: h.advance, Contains: h.contains}
}

type harness struct {
	config Config
	places sync.Map // from a testing.TB, and from each of its drivers, to their *place
}

// place is the data of one case.
type place struct {
	backend idemkv.Backend
	ahead   atomic.Int64 // how far the clocks were moved
	peers   atomic.Int64
}

func (h *harness) open(t testing.TB) driver.Driver {
	t.Helper()
	p := &place{backend: h.config.open(t)}
	h.places.Store(t, p)
	t.Cleanup(func() { h.places.Delete(t) })
	return h.handle(t, p, p.backend, 0)
}

func (h *harness) peer(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	p := h.place(t, d)
	return h.handle(t, p, h.config.peer(t, p.backend), time.Duration(p.peers.Add(1)%2)*skew)
}

// handle returns a driver whose clock is ahead of that of the place by the given offset.
func (h *harness) handle(t testing.TB, p *place, b idemkv.Backend, offset time.Duration) driver.Driver {
	t.Helper()
	gated := &gate{backend: b}
	clock := func() time.Time { return time.Now().Add(time.Duration(p.ahead.Load()) + offset) }
	store := h.config.newStore(t, gated, idemkv.WithClock(clock), idemkv.WithClockSkew(skew))

	h.places.Store(store, p)
	t.Cleanup(func() {
		gated.close()
		h.places.Delete(store)
	})
	return store
}

func (h *harness) place(t testing.TB, of any) *place {
	t.Helper()
	found, _ := h.places.Load(of)
	p, ok := found.(*place)
	if !ok {
		t.Fatal("kvtest: the harness has not opened this store")
	}
	return p
}

func (h *harness) advance(t testing.TB, d time.Duration) {
	t.Helper()
	h.place(t, t).ahead.Add(int64(d))
}

// contains reads the values of all records.
func (h *harness) contains(t testing.TB, d driver.Driver, text []byte) bool {
	t.Helper()
	b := h.place(t, d).backend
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

// gate keeps a sweep, which runs in the background, from using a backend after its test has ended.
type gate struct {
	backend idemkv.Backend

	mu     sync.RWMutex // each request holds it for reading
	closed bool
}

var errClosed = errors.New("the test has ended")

// close waits for the running requests, and refuses all later ones.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

func (g *gate) Get(ctx context.Context, key string) ([]byte, string, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil, "", errClosed
	}
	return g.backend.Get(ctx, key)
}

func (g *gate) Put(ctx context.Context, key string, value []byte, revision string) (string, bool, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return "", false, errClosed
	}
	return g.backend.Put(ctx, key, value, revision)
}

func (g *gate) Delete(ctx context.Context, key, revision string) (bool, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return false, errClosed
	}
	return g.backend.Delete(ctx, key, revision)
}

func (g *gate) Scan(ctx context.Context, folder, after string, limit int) ([]string, error) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil, errClosed
	}
	return g.backend.Scan(ctx, folder, after, limit)
}
