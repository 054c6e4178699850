package sqlconn

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestFunctionIsWatchedOnlyIfItsClientIgnoresContexts(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		if watched := conn.WatchFunction(t.Context())(); watched {
			t.Error("a client that obeys its context is watched")
		}
		giveSocket(conn)
		if watched := conn.WatchFunction(t.Context())(); !watched {
			t.Error("a client that ignores its context isn't watched")
		}
	})
}

// This test can't use a bubble, whose clock stands still while a goroutine waits for a mutex.
func TestStatementThatOutlastsItsFunctionsContextStartsACheck(t *testing.T) {
	t.Parallel()
	checking, checkBegan := context.WithTimeout(t.Context(), time.Minute)
	defer checkBegan()
	s := &fakeServer{t: t}
	s.set(serverState{sessions: func(int64) []Session {
		checkBegan()
		return nil
	}})
	conn, err := s.newPool(2).Borrow(t.Context())
	testenv.Must(t, err)
	defer conn.Release()
	giveSocket(conn)
	conn.SetHangTimeout(time.Millisecond)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	defer conn.WatchFunction(ctx)()
	wantError(t, conn.SQL().Raw(func(any) error {
		cancel()
		return hang(checking)
	}), context.Canceled)
}
