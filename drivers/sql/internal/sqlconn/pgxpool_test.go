package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"net"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
)

// closedPgxPool returns a connector that borrows from a closed pool. A connection that bypasses the
// pool fails with errUnreachable instead.
func closedPgxPool(t *testing.T, beforeConnect func(context.Context, *pgx.ConnConfig) error) sqldriver.Connector {
	t.Helper()
	config, err := pgxpool.ParseConfig("host=127.0.0.1 dbname=payments sslmode=disable")
	testenv.Must(t, err)
	config.BeforeConnect = beforeConnect
	config.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, errUnreachable }
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	pool.Close()
	return stdlib.GetPoolConnector(pool)
}

func TestExtraConnectionBypassesAPgxPool(t *testing.T) {
	t.Parallel()
	connector := closedPgxPool(t, nil)
	db := sqlx.NewDb(sql.OpenDB(connector), "")
	defer db.Close()

	for name, native := range map[string]*Native{
		"behind a sql.DB": nil,
		"used directly":   {Stats: db.Stats, Connector: func() sqldriver.Connector { return connector }},
	} {
		pool := NewPool(Config{DB: db, Native: native, Pgx: true})
		if got, want := pool.BorrowsFromPgxPool(), native == nil; got != want {
			t.Errorf("%s: got BorrowsFromPgxPool=%t, want %t", name, got, want)
		}
		wantError(t, testenv.ErrorOf(pool.unpooledConnector().Connect(t.Context())), errUnreachable)
	}
}

// Before 5.14, pgx's connector dials with these fields, so the test has to read them to cover the
// older versions.
func TestConnectorOutsideAPgxPoolHasThePoolsSettingsAndHook(t *testing.T) {
	t.Parallel()
	for want, poolsHook := range map[error]func(context.Context, *pgx.ConnConfig) error{
		nil:                   nil,
		errTooManyConnections: func(context.Context, *pgx.ConnConfig) error { return errTooManyConnections },
	} {
		connector := reflect.ValueOf(findUnderlyingPgxPool(closedPgxPool(t, poolsHook)).connector)
		if got := connector.FieldByName("Database").String(); got != "payments" {
			t.Errorf("got the database %q, want the pool's", got)
		}
		hook := connector.FieldByName("BeforeConnect").Interface().(func(context.Context, *pgx.ConnConfig) error)
		wantError(t, hook(t.Context(), nil), want)
	}
}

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

func TestOnlyAnIntactPoolInPgxsOwnConnectorIsUsed(t *testing.T) {
	t.Parallel()
	type lookalike struct {
		noServer

		pool *fakePgxPool
	}
	for name, connector := range map[string]sqldriver.Connector{
		"another client's pool":         lookalike{pool: new(fakePgxPool)},
		"no pool":                       stdlib.GetConnector(pgx.ConnConfig{}),
		"a pool whose inspection fails": stdlib.GetPoolConnector(new(pgxpool.Pool)),
	} {
		if got := findUnderlyingPgxPool(connector); got != nil {
			t.Errorf("%s: got %+v, want nil", name, got)
		}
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
