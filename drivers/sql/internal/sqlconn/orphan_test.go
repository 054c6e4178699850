package sqlconn

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

func TestKillOfAnOrphanIsRepeatedOnlyWhileItMayHelp(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		found bool
		err   error
		want  int64
	}{
		"the session is gone":   {want: 1},
		"the session was there": {found: true, want: 2},
		"the server refuses":    {err: stateError("42501"), want: 1},
		"the network is down":   {err: &net.OpError{Op: "dial", Err: errUnreachable}, want: 2},
		"the connection broke":  {err: io.EOF, want: 2},
		"no reply for a minute": {err: ErrTooLong, want: 2},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn := s.borrow(pool)
			orphan := conn.NewTxLockID()
			var tries atomic.Int64
			s.set(serverState{kill: func(txLockID int64) (bool, error) {
				if txLockID != orphan {
					t.Errorf("got the lock ID %d, want %d", txLockID, orphan)
				}
				if tries.Add(1) > 1 {
					return false, nil
				}
				return c.found, c.err
			}})

			conn.Release()
			conn.KillOrphanedTx()
			s.wantAtRest(pool, 1)
			if got := tries.Load(); got != c.want {
				t.Errorf("got %d attempts, want %d", got, c.want)
			}
		})
	}
}

func TestCallerWaitsForTheKillOnlyIfTheServerIsKnownToBeReachable(t *testing.T) {
	t.Parallel()
	for cause, wantWait := range map[error]bool{ErrSilent: true, errAbandoned: false} {
		onFakeServer(t, cause.Error(), func(t *testing.T, s *fakeServer) {
			t.Helper()
			var tried atomic.Bool
			s.set(serverState{kill: func(int64) (bool, error) {
				tried.Store(true)
				return false, nil
			}})
			conn := s.borrow(s.newPool(1))
			conn.NewTxLockID()
			conn.abort(cause)
			conn.Release()

			began := time.Now()
			conn.KillOrphanedTx()
			if waited := time.Since(began); tried.Load() != wantWait || waited >= orphanKillCallerWait {
				t.Errorf("returned after %v and after the kill: %t; want a prompt return, after the kill: %t", waited, tried.Load(), wantWait)
			}
		})
	}
}

func TestKillOfAnOrphanOutlastsAnOutageButNotForever(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		conn.NewTxLockID()
		conn.Discard()
		conn.Release()
		s.set(serverState{dialErr: io.EOF})
		conn.KillOrphanedTx()

		dialsInAMinute := func() int64 {
			before := s.dials.Load()
			settle()
			return s.dials.Load() - before
		}
		time.Sleep(orphanKillRetryTimeout / 2)
		early := dialsInAMinute()
		time.Sleep(orphanKillRetryTimeout / 2)
		if late := dialsInAMinute(); early == 0 || late != 0 {
			t.Errorf("got %d attempts a minute at first and %d in the end, want some and then none", early, late)
		}
	})
}

func TestTransactionWithoutALockIDKillsNoSession(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		s.set(serverState{kill: func(txLockID int64) (bool, error) {
			t.Errorf("the session with the lock %d was killed, although that may be the application's", txLockID)
			return false, nil
		}})
		conn := s.borrow(s.newPool(1))
		conn.Release()
		conn.KillOrphanedTx()
	})
}
