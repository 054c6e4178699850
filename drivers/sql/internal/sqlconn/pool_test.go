package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
)

func TestOnlyAPoolAtItsLimitIsWaitedForWithoutATimeout(t *testing.T) {
	t.Parallel()
	for stats, want := range map[sql.DBStats]requestKind{
		{MaxOpenConnections: 2, InUse: 2}:          kindWaitForPool,
		{MaxOpenConnections: 2, InUse: 1}:          kindOpenConn,
		{MaxOpenConnections: 2, InUse: 1, Idle: 1}: kindGetIdleConn,
		{InUse: 2}: kindOpenConn,
	} {
		pool := newPool(Config{Native: &Native{Stats: func() sql.DBStats { return stats }}})
		if got := pool.predictConnect(); got != want || pool.Exhausted() != (want == kindWaitForPool) {
			t.Errorf("%+v: got the kind %d and exhausted=%t, want the kind %d", stats, got, pool.Exhausted(), want)
		}
	}
}

// unpingableConn hangs when it's taken from the pool again, as pgx's does if it's dead.
type unpingableConn struct{ *fakeConn }

func (unpingableConn) ResetSession(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func TestIdleConnectionsAreDiscardedEvenIfTheirPingsHang(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		config := s.config(2)
		config.DB = sqlx.NewDb(sql.OpenDB(wrappingConnector{s, func(c *fakeConn) sqldriver.Conn { return unpingableConn{c} }}), "")
		defer config.DB.Close()
		pool := NewPool(config)
		s.addIdle(pool, 2)

		s.set(serverState{dialErr: errUnreachable})
		pool.DiscardIdle(t.Context())
		s.wantAtRest(pool, 0)
	})
}

func TestCheckFailsIfNoPoolHasAWorkingConnection(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		s.set(serverState{dialErr: errUnreachable})
		wantError(t, pool.TrySessionCheck(t.Context()), errUnreachable)
		wantError(t, pool.checkSessions(t.Context(), true, func(*sessionReport) { t.Error("the server counts as reachable") }).err, errUnreachable)
	})
}

func TestCheckDoesWithoutAnExtraConnectionIfThePoolHasNoConnector(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := (&fakeNativePool{stats: fullStats}).poolOn(s)
		pool.config.Native.Connector = func() sqldriver.Connector { return nil }
		wantError(t, pool.checkSessions(t.Context(), true, func(*sessionReport) {}).err, errNoConnection)
	})
}

// statementPool is a native pool that runs statements, but doesn't lend its connections.
type statementPool struct {
	Client
	sqlRunner

	statements int
}

func (p *statementPool) Statements() Statements { return p }

func (p *statementPool) Exec(context.Context, string, ...any) (sql.Result, error) {
	p.statements++
	return sqldriver.RowsAffected(1), nil
}

// transactionPool is a native pool that only begins transactions.
type transactionPool struct{ Client }

func (transactionPool) Statements() Statements { return nil }

func TestNativePoolThatLendsNothingRunsStatementsIfItCan(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		running := new(statementPool)
		for _, c := range []struct {
			client Client
			dials  int64
		}{{running, 0}, {transactionPool{}, 1}} {
			config := s.config(1)
			config.Native = &Native{Pool: c.client, Stats: config.DB.Stats}
			pool := NewPool(config)

			conn := s.borrow(pool)
			testenv.Must(t, testenv.ErrorOf(conn.Statements(false).Exec(t.Context(), "a statement")))
			conn.Release()
			if dials := s.dials.Load(); dials != c.dials || running.statements != 1 || !pool.CanDial() {
				t.Errorf("%T: got %d dials and %d native statements, want %d and 1", c.client, dials, running.statements, c.dials)
			}
			pool.DiscardIdle(t.Context())
			s.wantAtRest(pool, 0)
		}
	})
}
