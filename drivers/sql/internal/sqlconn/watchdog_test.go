package sqlconn

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

func TestDeadConnectionIsClosedAlongWithTheIdleOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		size, idle int
		idleIsDead bool
	}{
		"a healthy idle connection": {size: 4, idle: 2},
		"dead idle connections":     {size: 4, idle: 3, idleIsDead: true},
		"a full pool":               {size: 1},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(c.size)
			for range 2 { // the watchdog stops in between
				conn := s.borrow(pool)
				s.addIdle(pool, c.idle)
				if c.idleIsDead {
					s.set(serverState{deadBelow: s.dials.Load()})
				}

				began := time.Now()
				wantError(t, conn.DoAutocommit(t.Context(), hang), ErrSilent)
				if waited := time.Since(began); waited < wait.ReplyTimeout || waited > 2*wait.ReplyTimeout {
					t.Errorf("the request failed after %v, want a little over %v", waited, wait.ReplyTimeout)
				}
				wantError(t, conn.Do(t.Context(), hang), ErrSilent)
				conn.Release()
				s.wantAtRest(pool, 0)
			}
		})
	}
}

func TestConnectionStaysOpenWhileAReplyMayStillCome(t *testing.T) {
	t.Parallel()
	for name, state := range map[string]func() serverState{
		"the statement is running": func() serverState { return serverState{sessions: runningSinceNow(Session{})} },
		"it waits for a lock":      func() serverState { return serverState{sessions: runningSinceNow(Session{SafeToCancel: true})} },
		"the check fails":          func() serverState { return serverState{sampleErr: errUnreachable} },
		"the check panics":         func() serverState { return serverState{sessions: func(int64) []Session { panic("bug") }} },
		"first samples lack a standby": func() serverState {
			return serverState{lacksStandby: func(sample int64) bool { return sample%2 == 1 }}
		},
		"second samples lack a standby": func() serverState {
			return serverState{lacksStandby: func(sample int64) bool { return sample%2 == 0 }}
		},
		"another commit waits for a standby": func() serverState {
			return serverState{sessions: func(int64) []Session { return []Session{{WaitsForStandby: true, Age: time.Hour}} }}
		},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(4)
			conn := s.borrow(pool)
			s.addIdle(pool, 2)
			s.set(state())

			testenv.Must(t, conn.Commit(t.Context(), (&slowRequest{delay: wait.Longest - time.Second}).send))
			conn.Release()
			s.wantAtRest(pool, 3)
		})
	}
}

func TestCallerStopsWaitingAfterAMinuteButItsStatementGoesOn(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		conn := s.borrow(pool)
		s.set(serverState{sampleErr: errUnreachable})

		began, request := time.Now(), &slowRequest{delay: wait.Longest + 30*time.Second}
		err := conn.DoAutocommit(t.Context(), request.send)
		if waited := time.Since(began); !errors.Is(err, ErrTooLong) || waited != wait.Longest {
			t.Errorf("got %v after %v, want ErrTooLong after %v", err, waited, wait.Longest)
		}
		testenv.WantMessage(t, err, errUnreachable.Error())
		wantError(t, conn.Err(), errAbandoned)

		conn.Release()
		s.wantAtRest(pool, 2)
		if request.canceled.Load() {
			t.Error("the statement was canceled, although it may have been waiting for a standby")
		}
	})
}

func TestConnectionThatDiesAfterTheFirstCheckIsClosed(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		defer conn.Release()
		s.set(serverState{sessions: runningSinceNow(Session{})})
		time.AfterFunc(20*time.Second, func() { s.set(serverState{}) })
		wantError(t, conn.DoAutocommit(t.Context(), hang), ErrSilent)
	})
}

func TestReplyThatArrivesJustAfterACheckIsAccepted(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		conn := s.borrow(pool)
		request := &slowRequest{delay: wait.ReplyTimeout + sessionSampleInterval + replyGracePeriod/2}
		testenv.Must(t, conn.DoAutocommit(t.Context(), request.send))
		conn.Release()
		s.wantAtRest(pool, 2)
	})
}

func TestHangTimeoutDeterminesWhenAConnectionCountsAsDead(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind   requestKind
		adjust func(*Conn)
		delay  time.Duration
		want   error
	}{
		"the default":         {kindAutocommit, func(*Conn) {}, 9 * time.Second, ErrSilent},
		"a handshake":         {kindOpenConn, func(*Conn) {}, 9 * time.Second, nil},
		"an extended one":     {kindAutocommit, func(c *Conn) { c.ExtendHangTimeout(time.Minute) }, time.Minute, nil},
		"a replaced one":      {kindAutocommit, func(c *Conn) { c.SetHangTimeout(time.Second) }, 4 * time.Second, ErrSilent},
		"a wait for the pool": {kindWaitForPool, func(*Conn) {}, time.Hour, nil},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			conn := s.borrow(s.newPool(2))
			defer conn.Release()
			c.adjust(conn)
			wantError(t, conn.doRequest(t.Context(), c.kind, (&slowRequest{delay: c.delay}).send), c.want)
		})
	}
}

func TestAbandonedStatementIsCanceledOnlyIfThatIsSafe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind    requestKind
		session Session
		dialErr error
		want    bool
	}{
		"in a transaction":                      {kind: kindInTxOrSetting, want: true},
		"in a transaction, login rejected":      {kind: kindInTxOrSetting, dialErr: errTooManyConnections, want: true},
		"in a transaction, login error wrapped": {kind: kindInTxOrSetting, dialErr: fmt.Errorf("dial: %w", errTooManyConnections), want: true},
		"in a transaction, server unreachable":  {kind: kindInTxOrSetting, dialErr: errUnreachable},
		"standalone, waiting for a lock":        {kind: kindAutocommit, session: Session{SafeToCancel: true}, want: true},
		"standalone, working":                   {kind: kindAutocommit},
		"a commit, login rejected":              {kind: kindCommit, dialErr: errTooManyConnections},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn := s.borrow(pool)
			s.set(serverState{sessions: runningSinceNow(c.session), dialErr: c.dialErr})

			// The reply comes before the hang timeout, so only the abandonment can start a check.
			request := &slowRequest{delay: wait.ReplyTimeout - time.Second}
			wantError(t, conn.doRequest(impatient(t), c.kind, request.send), context.DeadlineExceeded)
			conn.Release()
			settle()
			if got := request.canceled.Load(); got != c.want {
				t.Errorf("canceled: got %t, want %t", got, c.want)
			}
		})
	}
}

func TestAbandonedStatementThatFinishesDuringACheckKeepsItsConnection(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		conn := s.borrow(pool)
		waiting := runningSinceNow(Session{SafeToCancel: true})
		s.set(serverState{sessions: func(sample int64) []Session {
			if sample == 1 {
				return nil
			}
			return waiting(sample)
		}})

		wantError(t, conn.DoAutocommit(impatient(t), (&slowRequest{delay: sessionSampleInterval / 2}).send), context.DeadlineExceeded)
		settle()
		conn.Release()
		s.wantAtRest(pool, 2)
	})
}

func TestWatchdogBacksOffOnlyIfTheServerRejectsItsLogin(t *testing.T) {
	t.Parallel()
	const stall = 6 * wait.ReplyTimeout
	for dialErr, backsOff := range map[error]bool{errTooManyConnections: true, errUnreachable: false} {
		onFakeServer(t, dialErr.Error(), func(t *testing.T, s *fakeServer) {
			t.Helper()
			conn := s.borrow(s.newPool(1))
			defer conn.Release()
			s.set(serverState{dialErr: dialErr})

			testenv.Must(t, conn.Commit(t.Context(), (&slowRequest{delay: stall}).send))
			if dials := s.dials.Load(); (dials <= 1+int64(stall/wait.ReplyTimeout)) != backsOff {
				t.Errorf("got %d dials in %v, want a pause of %v between them: %t", dials, stall, wait.ReplyTimeout, backsOff)
			}
		})
	}
}

func TestCheckUsesTheOtherPoolIfTheServerAcceptsNoMoreConnections(t *testing.T) {
	t.Parallel()
	for name, stallsInSecond := range map[string]bool{"the first pool stalls": false, "the second pool stalls": true} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			stalled := s.newPool(1)
			other := stalled.AddSecondPool(s.openDB(1))
			if stallsInSecond {
				stalled, other = other, stalled
			}
			s.addIdle(other, 1)
			conn := s.borrow(stalled)
			s.set(serverState{dialErr: errTooManyConnections})

			wantError(t, conn.DoAutocommit(t.Context(), hang), ErrSilent)
			conn.Release()
			s.wantAtRest(other, 1)
		})
	}
}

// pgx keeps a connection open for a while after it cancels a statement.
func TestChecksWithPgxDoNotPileUpExtraConnections(t *testing.T) {
	t.Parallel()
	for pgx, want := range map[bool]int64{true: 2, false: 4} {
		onFakeServer(t, fmt.Sprint("pgx=", pgx), func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			config.Pgx = pgx
			pool := NewPool(config)
			conn := s.borrow(pool)
			s.set(serverState{deadBelow: 100})

			testenv.Must(t, conn.Commit(t.Context(), (&slowRequest{delay: 45 * time.Second}).send))
			if extra := s.dials.Load() - 1; extra != want {
				t.Errorf("got %d extra connections, want %d", extra, want)
			}
			conn.Release()
			s.wantAtRest(pool, 1)
		})
	}
}

func TestClosedPoolStopsDialingOnceACheckFails(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		defer conn.Release()
		s.set(serverState{dialErr: errUnreachable})
		testenv.Must(t, pool.config.DB.Close())

		testenv.Must(t, conn.Commit(t.Context(), (&slowRequest{delay: 30 * time.Second}).send))
		if extra := s.dials.Load() - 1; extra != 1 {
			t.Errorf("got %d dials after the pool was closed, want 1", extra)
		}
	})
}

func TestClosedPoolStillNoticesADeadConnection(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		defer conn.Release()
		s.set(serverState{sessions: runningSinceNow(Session{})})
		time.AfterFunc(20*time.Second, func() { s.set(serverState{}) })
		testenv.Must(t, pool.config.DB.Close())

		wantError(t, conn.Commit(t.Context(), hang), ErrSilent)
	})
}

func TestUsersStatementIsCheckedAgainUntilItsConnectionIsDead(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		defer conn.Release()
		socket := giveSocket(conn)
		running := []Session{{TxLockIDs: []int64{conn.NewTxLockID()}}}
		s.set(serverState{sessions: func(int64) []Session { return running }})

		conn.startRequest(kindUserStatement, wait.ReplyTimeout, socket.awaitClose)
		settle()
		wantError(t, conn.Err(), nil)
		s.set(serverState{})
		settle()
		wantError(t, conn.Err(), ErrSilent)
	})
}

func TestCallerOfARunningStatementStopsWaitingAfterAMinute(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		defer conn.Release()
		s.set(serverState{sessions: runningSinceNow(Session{})})
		wantError(t, conn.Commit(t.Context(), (&slowRequest{delay: wait.Longest + time.Second}).send), ErrTooLong)
	})
}

func TestAbandonedHandshakeStartsNoCheckBeforeItIsOverdue(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		wantError(t, conn.doRequest(impatient(t), kindOpenConn, (&slowRequest{delay: wait.ReplyTimeout}).send), context.DeadlineExceeded)
		conn.Release()
		settle()
		if samples := s.samples.Load(); samples != 0 {
			t.Errorf("got %d samples, want none", samples)
		}
	})
}

func TestCanceledStatementIsNotCheckedAgainWhileItsClientHangs(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		s.set(serverState{sessions: runningSinceNow(Session{})})
		wantError(t, conn.Do(impatient(t), func(context.Context) error {
			time.Sleep(wait.Longest / 2)
			return nil
		}), context.DeadlineExceeded)
		conn.Release()
		settle()
		if samples := s.samples.Load(); samples != 2 {
			t.Errorf("got %d samples, want the two of a single check", samples)
		}
	})
}

func TestReplyDuringTheWatchdogsPauseEndsItsChecks(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		s.set(serverState{dialErr: errTooManyConnections})

		testenv.Must(t, conn.Commit(t.Context(), (&slowRequest{delay: wait.ReplyTimeout * 3 / 2}).send))
		settle()
		if extra := s.dials.Load() - 1; extra != 1 {
			t.Errorf("got %d rejected logins, want 1", extra)
		}
	})
}

// Nothing limits how long a user's statement may run.
func TestChecksOfAUsersStatementAreAHangTimeoutApart(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(2))
		defer conn.Release()
		running := []Session{{TxLockIDs: []int64{conn.NewTxLockID()}}}
		s.set(serverState{sessions: func(int64) []Session { return running }})

		const timeouts = 6
		<-conn.startRequest(kindUserStatement, wait.ReplyTimeout, (&slowRequest{delay: timeouts * wait.ReplyTimeout}).send).done
		if checks := s.samples.Load() / 2; checks == 0 || checks > timeouts {
			t.Errorf("got %d checks, want 1 to %d", checks, timeouts)
		}
	})
}

func TestClosedPoolLetsAnAbandonedStatementFinishIfThereIsNothingToDetach(t *testing.T) {
	t.Parallel()
	for name, take := range map[string]func(*Pool, context.Context) (*Conn, error){"a connection": (*Pool).Borrow, "a slot": (*Pool).Reserve} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn, err := take(pool, t.Context())
			testenv.Must(t, err)
			s.set(serverState{sessions: runningSinceNow(Session{})})
			testenv.Must(t, pool.config.DB.Close())

			request := &slowRequest{delay: 2 * wait.ReplyTimeout}
			wantError(t, conn.DoAutocommit(impatient(t), request.send), context.DeadlineExceeded)
			conn.Release()
			s.wantAtRest(pool, 0)
			if request.canceled.Load() {
				t.Error("the statement was canceled, although it may have been waiting for a standby")
			}
		})
	}
}

// deadWait is a wait on a socket whose connection seems dead in every report.
type deadWait struct {
	endsAfterVerdict bool
	done, closed     bool
}

func (w *deadWait) isDone() bool   { return w.done }
func (w *deadWait) closeConn()     { w.closed = true }
func (*deadWait) scheduleRecheck() {}

func (w *deadWait) isConnDead(*sessionReport) bool {
	w.done = w.endsAfterVerdict
	return true
}

func TestDeadSocketIsClosedUnlessItsReplyArrivesFirst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		checkErr              error
		lateReply, poolClosed bool
		idle                  int64
	}{
		"after a check":        {},
		"after a failed check": {checkErr: errUnreachable, idle: 1},
		"in a closed pool":     {poolClosed: true},
		"a late reply":         {lateReply: true},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(2)
			s.addIdle(pool, 1)
			if c.poolClosed {
				testenv.Must(t, pool.config.DB.Close())
			}
			socket := &deadWait{endsAfterVerdict: c.lateReply}
			pool.watchdog.stalled = map[stalledWait]struct{}{socket: {}}

			report := &sessionReport{err: c.checkErr}
			pool.watchdog.cancelAbandonedQueries(report)
			pool.watchdog.closeDeadConns(t.Context(), report)
			if socket.closed == c.lateReply {
				t.Errorf("got closed=%t, want %t", socket.closed, !c.lateReply)
			}
			s.wantAtRest(pool, c.idle)
		})
	}
}
