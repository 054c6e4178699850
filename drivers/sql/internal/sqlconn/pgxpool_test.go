package sqlconn

import (
	"reflect"
	"sync/atomic"
	"testing"
)

// The tests that need pgx itself are in ../tests, or every user of the driver would download it.

// fakePgxPool has the methods of pgxpool.Pool and pgxpool.Stat that the store calls.
type fakePgxPool struct {
	size, acquired, idle int32
	resets               atomic.Int64
}

func (p *fakePgxPool) Stat() *fakePgxPool   { return p }
func (p *fakePgxPool) MaxConns() int32      { return p.size }
func (p *fakePgxPool) AcquiredConns() int32 { return p.acquired }
func (p *fakePgxPool) IdleConns() int32     { return p.idle }
func (p *fakePgxPool) Reset()               { p.resets.Add(1) }

func TestPoolInAnotherClientsConnectorIsNotUsed(t *testing.T) {
	t.Parallel()
	type lookalike struct {
		noServer

		pool *fakePgxPool
	}
	if got := findUnderlyingPgxPool(lookalike{pool: new(fakePgxPool)}); got != nil {
		t.Errorf("got %+v, want nil", got)
	}
}

// A reset also closes the connections that are in use, once they're released.
func TestDeadConnectionResetsAPgxPoolOnlyIfItHasIdleConnections(t *testing.T) {
	t.Parallel()
	for name, idle := range map[string]int32{"an idle connection": 1, "none": 0} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			inner := &fakePgxPool{size: 4, idle: idle}
			pool := s.newPool(2)
			pool.pgxPool = &underlyingPgxPool{pool: reflect.ValueOf(inner)}
			conn := s.borrow(pool)
			defer conn.Release()

			wantError(t, conn.DoAutocommit(t.Context(), hang), ErrSilent)
			if got := inner.resets.Load(); got != int64(idle) {
				t.Errorf("got %d resets, want %d", got, idle)
			}
		})
	}
}

func TestFullPgxPoolCountsAsFullAlthoughItsDBHasRoom(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		pool.pgxPool = &underlyingPgxPool{pool: reflect.ValueOf(&fakePgxPool{size: 1, acquired: 1})}
		if got := pool.predictConnect(); got != kindWaitForPool {
			t.Errorf("got the kind %d, want a wait for the pool", got)
		}
		wantError(t, pool.sampleSessionsWithTimeout(t.Context(), new(sessionReport)), errNoConnection)
	})
}

// unresettablePool stands for a version of pgxpool without the Reset method.
type unresettablePool struct{}

func (unresettablePool) Stat() *fakePgxPool { return &fakePgxPool{idle: 1} }

// The watchdog has its own goroutine, so a panic there would end the process.
func TestPgxPoolThatCannotBeResetIsLeftAlone(t *testing.T) {
	t.Parallel()
	defer func() {
		if got := recover(); got != nil {
			t.Errorf("got the panic %v, want none", got)
		}
	}()
	(&underlyingPgxPool{pool: reflect.ValueOf(unresettablePool{})}).discardIdle()
}

func TestPoolIsNoLargerThanThePgxPoolBehindIt(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(20)
		if got := pool.Size(); got != 20 {
			t.Errorf("without pgx, got %d, want 20", got)
		}
		pool.pgxPool = &underlyingPgxPool{pool: reflect.ValueOf(&fakePgxPool{size: 4})}
		if got := pool.Size(); got != 4 {
			t.Errorf("got %d, want 4", got)
		}
	})
}
