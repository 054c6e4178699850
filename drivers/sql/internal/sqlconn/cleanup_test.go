package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

const errReadOnlyTransaction = stateError("25006")

func failWith(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

func TestConnectionIsClosedOnlyAfterErrorsThatMakeItUseless(t *testing.T) {
	t.Parallel()
	errBusy := errors.New(pqBusyMessage)
	for name, c := range map[string]struct {
		kind              requestKind
		err               error
		open              int64 // of the request's connection and an idle one
		readOnly, badConn bool
	}{
		"success":                          {kind: kindAutocommit, open: 2},
		"a violated constraint":            {kind: kindAutocommit, err: stateError("23505"), open: 2},
		"a read-only server":               {kind: kindAutocommit, err: errReadOnlyTransaction, readOnly: true},
		"BEGIN on a standby":               {kind: kindBegin, err: stateError("0A000"), readOnly: true},
		"another error of BEGIN":           {kind: kindBegin, err: stateError("22023"), open: 2},
		"another unsupported statement":    {kind: kindAutocommit, err: stateError("0A000"), open: 2},
		"a lost prepared statement":        {kind: kindAutocommit, err: stateError("26000"), open: 1},
		"an unread reply":                  {kind: kindAutocommit, err: errBusy, open: 1, badConn: true},
		"rows that the function left open": {kind: kindInTxOrSetting, err: errBusy, open: 2},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(2)
			s.addIdle(pool, 2)
			conn := s.borrow(pool)

			err := conn.doRequest(t.Context(), c.kind, failWith(c.err))
			wantError(t, err, c.err)
			if _, readOnly := errors.AsType[ReadOnlyError](err); readOnly != c.readOnly || errors.Is(err, sqldriver.ErrBadConn) != c.badConn {
				t.Errorf("got %#v, want a ReadOnlyError: %t, and ErrBadConn: %t", err, c.readOnly, c.badConn)
			}
			conn.Release()
			s.wantAtRest(pool, c.open)
		})
	}
}

func TestReadOnlyServerLosesItsIdleConnectionsAtMostOnceASecond(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(3)
		for _, step := range []struct {
			pause time.Duration
			open  int64
		}{{0, 0}, {time.Second / 2, 2}, {time.Second, 0}} {
			time.Sleep(step.pause)
			s.addIdle(pool, 3)
			conn := s.borrow(pool)
			wantError(t, conn.DoAutocommit(t.Context(), failWith(errReadOnlyTransaction)), errReadOnlyTransaction)
			conn.Release()
			if open := s.open.Load(); open != step.open {
				t.Errorf("after a pause of %v, %d connections are open, want %d", step.pause, open, step.open)
			}
		}
	})
}

func TestAbandonedConnectionIsReusedOnlyIfItsStateIsKnown(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind requestKind
		err  error
		open int64
	}{
		"a standalone statement":       {kind: kindAutocommit, open: 1},
		"a failed statement":           {kind: kindAutocommit, err: errUnreachable},
		"a handshake":                  {kind: kindOpenConn, open: 1},
		"BEGIN":                        {kind: kindBegin},
		"a statement in a transaction": {kind: kindInTxOrSetting},
		"COMMIT":                       {kind: kindCommit},
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn := s.borrow(pool)
			request := &slowRequest{delay: abandonedGracePeriod / 2, err: c.err}
			wantError(t, conn.doRequest(impatient(t), c.kind, request.send), context.DeadlineExceeded)
			conn.Release()

			synctest.Wait()
			if inUse := pool.Stats().InUse; inUse != 1 {
				t.Errorf("%d connections are in use before the reply, want 1", inUse)
			}
			s.wantAtRest(pool, c.open)
		})
	}
}

func TestNothingIsSentForACallerThatAlreadyGaveUp(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		wantError(t, conn.Commit(ctx, func(context.Context) error {
			t.Error("the request was sent")
			return nil
		}), context.Canceled)
		conn.Release()
		s.wantAtRest(pool, 1)
		wantError(t, conn.Context().Err(), context.Canceled)
	})
}

// PostgreSQL reports a canceled wait for a standby as a success.
func TestSuccessAfterAnAbortIsIgnored(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		conn.abort(ErrSilent)
		wantError(t, conn.requestResult(new(request)), ErrSilent)
		conn.Release()
		s.wantAtRest(pool, 0)
	})
}

func TestPanicOfTheClientClosesItsConnection(t *testing.T) {
	t.Parallel()
	onFakeServer(t, "the caller waits", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		defer func() {
			if got := recover(); got != "bug" {
				t.Errorf("got the panic %v, want the client's", got)
			}
			conn.Release()
			s.wantAtRest(pool, 0)
			s.log.WantLines(t, 0, "panicked")
		}()
		_ = conn.DoAutocommit(t.Context(), func(context.Context) error { panic("bug") })
	})
	onFakeServer(t, "the caller left", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		wantError(t, conn.DoAutocommit(impatient(t), func(context.Context) error {
			time.Sleep(abandonedGracePeriod / 2)
			panic("bug")
		}), context.DeadlineExceeded)
		conn.Release()
		s.wantAtRest(pool, 0)
		s.log.WantLines(t, 1, "panicked", "panic=bug")
	})
	onFakeServer(t, "outside a pool's request", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn, err := pool.config.DB.Conn(t.Context())
		testenv.Must(t, err)
		CloseAfterPanic(conn)
		if open := s.open.Load(); open != 0 {
			t.Errorf("%d connections are open, want none", open)
		}
		s.wantAtRest(pool, 0)
	})
}

func TestConnectionThatTheClientDoesNotCloseGivesUpItsSlot(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		wantError(t, conn.DoAutocommit(t.Context(), func(context.Context) error {
			time.Sleep(wait.Longest)
			return nil
		}), ErrSilent)
		conn.Release()

		time.Sleep(2 * wait.ReplyTimeout)
		if stuck, slots, conns := pool.Stuck(), slotsInUse(pool), pool.Stats().InUse; stuck != 1 || slots != 0 || conns != 1 {
			t.Errorf("got %d stuck connections, %d slots, and %d connections in use; want 1, 0, and 1", stuck, slots, conns)
		}
		s.wantAtRest(pool, 0)
		if stuck := pool.Stuck(); stuck != 0 {
			t.Errorf("got %d stuck connections after the client returned, want none", stuck)
		}
		s.log.WantLines(t, 1, "still occupying the pool")
	})
}

// fakeSocket belongs to a client that waits for its reply even after its context is done.
type fakeSocket struct {
	closed chan struct{}
	once   sync.Once
}

func giveSocket(c *Conn) *fakeSocket {
	socket := &fakeSocket{closed: make(chan struct{})}
	c.cacheEntry.socket = socket
	c.cacheEntry.ignoresContext = true
	return socket
}

func (s *fakeSocket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

func (s *fakeSocket) awaitClose(context.Context) error {
	<-s.closed
	return errUnreachable
}

func TestDeadSocketIsClosedWithoutACancelRequest(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		socket := giveSocket(conn)

		wantError(t, conn.Commit(t.Context(), socket.awaitClose), ErrSilent)
		synctest.Wait()
		if closed, err := isChanClosed(socket.closed), conn.Context().Err(); !closed || err != nil {
			t.Errorf("the socket is closed: %t, and its context has the error %v; want only a closed socket", closed, err)
		}
	})
}

func TestSocketOfACanceledStatementIsClosedAfterTheCancelRequest(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		socket := giveSocket(conn)

		wantError(t, conn.Do(impatient(t), socket.awaitClose), context.DeadlineExceeded)
		conn.Release()
		time.Sleep(time.Second)
		if closed, err := isChanClosed(socket.closed), conn.Context().Err(); closed || err == nil {
			t.Errorf("the socket is closed: %t, and its context has the error %v; want only a canceled context", closed, err)
		}
		s.wantAtRest(pool, 0)
	})
}

func TestDiscardedConnectionIsClosedDespiteItsOpenTransaction(t *testing.T) {
	t.Parallel()
	for _, hasSocket := range []bool{false, true} {
		onFakeServer(t, fmt.Sprint("socket=", hasSocket), func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn := s.borrow(pool)
			var socket *fakeSocket
			if hasSocket {
				socket = giveSocket(conn)
			}
			testenv.Must(t, testenv.ErrorOf(conn.Begin(t.Context(), nil)))

			conn.Discard()
			conn.Release()
			s.wantAtRest(pool, 0)
			if hasSocket && !isChanClosed(socket.closed) {
				t.Error("the socket is still open")
			}
			if cached := len(pool.connCache.byDriverConn); cached != 0 {
				t.Errorf("the cache holds %d connections, want none", cached)
			}
		})
	}
}

func TestFailedBorrowLeavesNothingInUse(t *testing.T) {
	t.Parallel()
	onFakeServer(t, "the dial fails", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		s.set(serverState{dialErr: errUnreachable})
		wantError(t, testenv.ErrorOf(pool.Borrow(t.Context())), errUnreachable)
		s.wantAtRest(pool, 0)
	})
	onFakeServer(t, "the store uses every connection", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		wantError(t, testenv.ErrorOf(pool.Reserve(impatient(t))), context.DeadlineExceeded)
		wantError(t, testenv.ErrorOf(pool.Borrow(impatient(t))), context.DeadlineExceeded)
		conn.Release()
		s.wantAtRest(pool, 1)
		s.log.WantLines(t, 0, "waiting a long time")
	})
	onFakeServer(t, "the application uses every connection", func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn, err := pool.config.DB.Conn(t.Context())
		testenv.Must(t, err)
		defer conn.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		wantError(t, testenv.ErrorOf(pool.Borrow(ctx)), context.DeadlineExceeded)
		synctest.Wait()
		if slots, dials := slotsInUse(pool), s.dials.Load(); slots != 0 || dials != 1 {
			t.Errorf("got %d slots in use and %d dials, want no slot and only the application's dial", slots, dials)
		}
		s.log.WantLines(t, 1, "waiting a long time")
	})
}

func TestSessionCheckWithoutAWatchdogStopsItsAbandonedRequest(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := newPool(s.config(1))
		conn := s.borrow(pool)
		wantError(t, conn.DoAutocommit(impatient(t), hang), context.DeadlineExceeded)
		conn.Release()
		s.wantAtRest(pool, 0)
	})
}

func TestConnectionIsReusedOnlyAfterItsSettingIsRestored(t *testing.T) {
	t.Parallel()
	setting := &Setting{On: "SET x = 1", Off: "SET x = 0"}
	for name, c := range map[string]struct {
		callerLeaves bool
		open         int64
	}{"restored": {open: 1}, "the caller leaves first": {callerLeaves: true}} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			pool := s.newPool(1)
			conn := s.borrow(pool)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			testenv.Must(t, conn.ApplySetting(ctx, setting))
			if c.callerLeaves {
				cancel()
			}
			conn.RestoreAndRelease(ctx, setting)
			s.wantAtRest(pool, c.open)
		})
	}
}

func TestConnectionWithoutASettingIsKeptEvenIfItsCallerLeft(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		testenv.Must(t, conn.ApplySetting(ctx, nil))
		conn.RestoreAndRelease(ctx, nil)
		s.wantAtRest(pool, 1)
	})
}

// stalledRollbackConn receives no reply to ROLLBACK, and gives up when BEGIN's context is done.
type stalledRollbackConn struct{ *fakeConn }

func (stalledRollbackConn) BeginTx(ctx context.Context, _ sqldriver.TxOptions) (sqldriver.Tx, error) {
	return stalledTx{ctx: ctx}, nil
}

type stalledTx struct {
	sqldriver.Tx

	ctx context.Context
}

func (tx stalledTx) Rollback() error { return (&slowRequest{delay: time.Hour}).send(tx.ctx) }

func TestDiscardedConnectionIsReleasedWithoutWaitingForTheServer(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		config := s.config(1)
		config.DB = sqlx.NewDb(sql.OpenDB(wrappingConnector{s, func(c *fakeConn) sqldriver.Conn { return stalledRollbackConn{c} }}), "")
		defer config.DB.Close()
		pool := NewPool(config)
		conn := s.borrow(pool)
		testenv.Must(t, testenv.ErrorOf(conn.Begin(t.Context(), nil)))
		s.set(serverState{deadBelow: 1})

		began := time.Now()
		conn.Discard()
		conn.RestoreAndRelease(t.Context(), &Setting{Off: "SET x = 0"})
		if waited := time.Since(began); waited != 0 {
			t.Errorf("the release took %v, want no wait", waited)
		}
		s.wantAtRest(pool, 0)
	})
}

func TestAbandonedRequestThatEndsInTimeIsNotLogged(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		wantError(t, conn.Do(impatient(t), func(context.Context) error {
			time.Sleep(wait.ReplyTimeout / 2)
			return nil
		}), context.DeadlineExceeded)
		conn.Release()
		s.wantAtRest(pool, 0)
		s.log.WantLines(t, 0)
	})
}

func TestStuckExtraConnectionIsNotReportedAsOccupyingThePool(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := newPool(s.config(1))
		conn := s.borrow(pool)
		wantError(t, conn.DoAutocommit(impatient(t), func(context.Context) error {
			time.Sleep(2 * wait.ReplyTimeout)
			return nil
		}), context.DeadlineExceeded)
		conn.Release()
		s.wantAtRest(pool, 0)
		s.log.WantLines(t, 0)
	})
}

func TestFinishedRequestLeavesNoTimerRunning(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		conn := s.borrow(s.newPool(1))
		defer conn.Release()
		r := conn.startRequest(kindAutocommit, time.Hour, failWith(nil))
		<-r.done
		if wasRunning := r.hangTimer.Stop(); wasRunning {
			t.Error("the request's timer is still running")
		}
	})
}

// panicInClient sends a request that panics after calling before.
func panicInClient(t *testing.T, conn *Conn, before func()) {
	t.Helper()
	defer func() {
		if got := recover(); got != "bug" {
			t.Errorf("got the panic %v, want the client's", got)
		}
	}()
	_ = conn.DoAutocommit(t.Context(), func(context.Context) error {
		before()
		panic("bug")
	})
}

func TestConnectionOnWhichTheClientPanickedIsNotLentAgain(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(1)
		conn := s.borrow(pool)
		panicInClient(t, conn, func() {})
		conn.Release()
		settle()
		if idle := pool.Stats().Idle; idle != 0 {
			t.Errorf("%d connections are idle, want none", idle)
		}
	})
}

func TestNativeConnectionIsGivenBackAfterAPanic(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		native := &fakeNativePool{stats: fullStats}
		conn := s.borrow(native.poolOn(s))
		panicInClient(t, conn, func() {})
		conn.Release()
		settle()
		if released := native.released.Load(); released != 1 {
			t.Errorf("got %d releases, want 1", released)
		}
	})
}

// This test can't use a bubble, whose clock stands still while a goroutine waits for a mutex.
func TestPanicThatLeavesAConnectionLockedStillClosesItAndFreesItsSlot(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	open, markClosed := context.WithCancel(ctx)
	defer markClosed()
	db := sqlx.NewDb(openInstantDB(t, markClosed), "")
	db.SetMaxOpenConns(1)
	pool := newPool(Config{DB: db, Server: unaskedServer{}})
	conn, err := pool.Borrow(ctx)
	testenv.Must(t, err)

	// database/sql can't close a connection until its transaction ends, which here takes until the
	// end of the test.
	panicInClient(t, conn, func() {
		if _, err := conn.SQL().BeginTx(t.Context(), nil); err != nil {
			t.Error(err)
		}
	})
	conn.Release()

	wantError(t, hang(open), context.Canceled)
	slot, err := pool.Reserve(ctx)
	testenv.Must(t, err)
	slot.Release()
}
