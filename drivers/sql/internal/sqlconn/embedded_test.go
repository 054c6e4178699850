package sqlconn

import (
	"context"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

func (s *fakeServer) newEmbeddedPool(size int) *Pool {
	config := s.config(size)
	config.Server = nil
	return NewPool(config)
}

func TestRequestToAnEmbeddedDatabaseIsInterruptedRatherThanAbandoned(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newEmbeddedPool(1))
		defer conn.Release()

		wantError(t, conn.Do(impatient(t), hang), context.DeadlineExceeded)
		wantError(t, conn.Err(), nil)

		conn.Cancel()
		wantError(t, conn.Context().Err(), context.Canceled)
	})
}

func TestEmbeddedDatabaseHasNoQueueForSlots(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newEmbeddedPool(1)
		conn := s.borrow(pool)
		defer conn.Release()

		slot, err := pool.Reserve(impatient(t))
		testenv.Must(t, err)
		defer slot.Release()
		if !conn.Connected() || slot.Connected() {
			t.Errorf("got Connected=%t for a connection and %t for a slot, want true and false", conn.Connected(), slot.Connected())
		}
	})
}
