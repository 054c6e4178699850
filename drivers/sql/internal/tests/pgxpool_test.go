package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

// openPgxPool returns a pgxpool.Pool, and a sql.DB that borrows from it.
func openPgxPool(t *testing.T, adjust func(*pgxpool.Config)) (*pgxpool.Pool, *sqlx.DB) {
	t.Helper()
	config, err := pgxpool.ParseConfig(testenv.Backend(t, testenv.Postgres))
	testenv.Must(t, err)
	adjust(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	db := sqlx.NewDb(stdlib.OpenDBFromPool(pool), "pgx")
	t.Cleanup(func() { _ = db.Close() })
	return pool, db
}

func TestVerifyWarnsOfOnlyTheRiskySettingsOfAPgxPool(t *testing.T) {
	t.Parallel()
	b := servers["postgres/pgx"].open(t)
	for warning, c := range map[string]struct {
		pingTimeout time.Duration
		idle        int
	}{"": {time.Minute, 0}, "PingTimeout": {0, 0}, "SetMaxIdleConns(0)": {time.Minute, 2}} {
		_, db := openPgxPool(t, func(config *pgxpool.Config) { config.PingTimeout = c.pingTimeout })
		db.SetMaxIdleConns(c.idle)
		store, err := idemsql.New(t.Context(), db, b.opts...)
		testenv.Must(t, err)
		res, err := store.Verify(t.Context(), driver.VerifyParams{})
		testenv.Must(t, err)

		// A busy server can be too slow for the check for a pooler.
		got := slices.DeleteFunc(res.Warnings, func(w string) bool { return strings.Contains(w, "skipped the check") })
		if len(got) != min(len(warning), 1) || !strings.Contains(strings.Join(got, ""), warning) {
			t.Errorf("%+v: got %q, want only %q", c, got, warning)
		}
	}
}

// idleServer reports no sessions, without sending a query that a busy machine could delay.
type idleServer struct{ sqlconn.Server }

func (idleServer) Sessions(context.Context, *sqlconn.Conn, string) (all []sqlconn.Session, lacksStandby bool, err error) {
	return nil, false, nil
}

func TestDeadConnectionOfAPgxPoolIsClosedAlongWithTheIdleOnes(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int32{"a full pool": 1, "a pool with room": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var dials atomic.Int32
			pgxPool, db := openPgxPool(t, func(config *pgxpool.Config) {
				config.MaxConns = size
				config.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
				config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
					dials.Add(1)
					return nil
				}
			})
			pool := sqlconn.NewPool(sqlconn.Config{DB: db, Server: idleServer{}, Pgx: true})
			conn, err := pool.Borrow(t.Context())
			testenv.Must(t, err)
			defer conn.Release()
			if size > 1 {
				testenv.Must(t, pgxPool.Ping(t.Context())) // leaves an idle connection
			}
			conn.ExtendHangTimeout(time.Millisecond - wait.ReplyTimeout) // start the check right away

			err = conn.DoAutocommit(t.Context(), func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			})
			if idle := pgxPool.Stat().IdleConns(); !errors.Is(err, sqlconn.ErrSilent) || dials.Load() < 2 || idle != 0 {
				t.Errorf("got %v, %d dials, and %d idle connections; want ErrSilent, a second dial with the pool's hook, and none", err, dials.Load(), idle)
			}
		})
	}
}

// The pool is closed, so only a connection that bypasses it reaches the dial function.
func TestSessionCheckDialsOutsideAPgxPoolWithItsSettingsAndHook(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ isNative, hasHook bool }{
		"behind a sql.DB": {false, true},
		"used directly":   {true, true},
		"without a hook":  {false, false},
	} {
		var dialed, hooked atomic.Bool
		config, err := pgxpool.ParseConfig("host=127.0.0.1 sslmode=disable")
		testenv.Must(t, err)
		config.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			dialed.Store(true)
			return nil, errRequestFailed
		}
		if c.hasHook {
			config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
				hooked.Store(true)
				return nil
			}
		}
		closed, err := pgxpool.NewWithConfig(t.Context(), config)
		testenv.Must(t, err)
		closed.Close()

		synctest.Test(t, func(t *testing.T) {
			connector := stdlib.GetPoolConnector(closed)
			db := sqlx.NewDb(sql.OpenDB(connector), "pgx")
			defer db.Close()
			var native *sqlconn.Native
			if c.isNative {
				native = &sqlconn.Native{
					Stats:     func() sql.DBStats { return sql.DBStats{MaxOpenConnections: 1, InUse: 1} },
					Connector: func() sqldriver.Connector { return connector },
				}
			}
			pool := sqlconn.NewPool(sqlconn.Config{DB: db, Native: native, Server: idleServer{}, Pgx: true})

			conn, err := pool.Reserve(t.Context())
			testenv.Must(t, err)
			testenv.Must(t, conn.DoAutocommit(t.Context(), func(context.Context) error {
				time.Sleep(wait.ReplyTimeout + time.Second) // long enough to start a check
				return nil
			}))
			conn.Release()
			time.Sleep(2 * time.Minute) // lets the watchdog finish

			if !dialed.Load() || hooked.Load() != c.hasHook || pool.BorrowsFromPgxPool() == c.isNative {
				t.Errorf("%s: dialed: %t, called the hook: %t, borrows from the pool: %t", name, dialed.Load(), hooked.Load(), pool.BorrowsFromPgxPool())
			}
		})
	}
}

func TestOnlyAnIntactPgxPoolIsInspected(t *testing.T) {
	t.Parallel()
	for name, connector := range map[string]sqldriver.Connector{
		"no pool":                       stdlib.GetConnector(pgx.ConnConfig{}),
		"a pool whose inspection fails": stdlib.GetPoolConnector(new(pgxpool.Pool)),
	} {
		db := sqlx.NewDb(sql.OpenDB(connector), "pgx")
		if sqlconn.NewPool(sqlconn.Config{DB: db, Pgx: true}).BorrowsFromPgxPool() {
			t.Errorf("%s: the store takes the connector for a pool's", name)
		}
		testenv.Must(t, db.Close())
	}
}

func TestCanceledCallStopsWaitingForAFullPgxPool(t *testing.T) {
	t.Parallel()
	acquiring := make(chan context.Context, 2)
	pgxPool, db := openPgxPool(t, func(config *pgxpool.Config) {
		config.MaxConns = 1
		config.ConnConfig.Tracer = acquireTracer{acquiring: acquiring}
	})
	held, err := pgxPool.Acquire(t.Context())
	testenv.Must(t, err)
	defer held.Release()
	<-acquiring

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	borrowed := make(chan error)
	go func() {
		borrowed <- testenv.ErrorOf(sqlconn.NewPool(sqlconn.Config{DB: db, Server: idleServer{}, Pgx: true}).Borrow(ctx))
	}()
	acquireCtx := <-acquiring
	cancel()
	if err := <-borrowed; !errors.Is(err, context.Canceled) || acquireCtx.Err() == nil {
		t.Errorf("got %v, and %v for the wait in pgxpool; want both to be canceled", err, acquireCtx.Err())
	}
}

// acquireTracer reports the context of each wait for a connection.
type acquireTracer struct {
	tenantHook

	acquiring chan<- context.Context
}

func (a acquireTracer) TraceAcquireStart(ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	a.acquiring <- ctx
	return ctx
}

func (acquireTracer) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}
