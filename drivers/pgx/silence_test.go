package idempgx_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const farPoolSize = 4

// farPool returns a pool whose connections lead through a proxy, and the options of a store with a
// new table.
func farPool(t *testing.T) (*pgxpool.Pool, *faults.Proxy, []idemsql.Option) {
	t.Helper()
	table := testenv.UniqueName()
	admin := newPool(t, testenv.Backend(t, testenv.Postgres))
	t.Cleanup(func() { exec(t, admin, "DROP TABLE IF EXISTS "+table+", "+table+"_version") })
	address, err := url.Parse(testenv.Backend(t, testenv.Postgres) + "&pool_max_conns=" + strconv.Itoa(farPoolSize))
	testenv.Must(t, err)
	proxy, err := faults.NewProxy(address.Host)
	testenv.Must(t, err)
	address.Host = proxy.Addr()

	pool := newPool(t, address.String())
	t.Cleanup(func() { _ = proxy.Close() }) // before the pool, which waits for its connections
	return pool, proxy, []idemsql.Option{idemsql.WithTable(table), idemsql.WithSweep(0)}
}

// fill takes all connections of the pool until release is called.
func fill(t *testing.T, pool *pgxpool.Pool) (release func()) {
	t.Helper()
	var conns []*pgxpool.Conn
	for range farPoolSize {
		conn, err := pool.Acquire(t.Context())
		testenv.Must(t, err)
		conns = append(conns, conn)
	}
	return func() {
		for _, conn := range conns {
			conn.Release()
		}
	}
}

func leasedCalls(t *testing.T, store driver.Driver) func(ctx context.Context, key string) error {
	t.Helper()
	op := stores.Operation(t, "orders", store, idem.AtLeastOnce)
	return func(ctx context.Context, key string) error {
		return idem.Do(ctx, key, func(context.Context) error { return nil }, idem.On(op))
	}
}

func TestDeadConnectionsOfAPoolBehindDatabaseSQLAreReplaced(t *testing.T) {
	t.Parallel()
	for _, callers := range []int{1, 3 * farPoolSize} { // one leaves connections idle, and the others exhaust the pool
		t.Run(strconv.Itoa(callers), func(t *testing.T) {
			t.Parallel()
			pool, proxy, opts := farPool(t)
			db := stdlib.OpenDBFromPool(pool)
			defer db.Close()
			store, err := idemsql.Open(t.Context(), db, opts...)
			testenv.Must(t, err)
			call := leasedCalls(t, store)
			fill(t, pool)()

			proxy.Silence(faults.ToServer, faults.ToClient)
			var all sync.WaitGroup
			for i := range callers {
				all.Go(func() {
					if err := call(t.Context(), strconv.Itoa(i)); err != nil {
						t.Errorf("got %v, want a success on a new connection", err)
					}
				})
			}
			all.Wait()
		})
	}
}

func TestWaitForAFullPoolBehindDatabaseSQLIsNotGivenUp(t *testing.T) {
	t.Parallel()
	pool, _, opts := farPool(t)
	db := stdlib.OpenDBFromPool(pool)
	defer db.Close()
	store, err := idemsql.Open(t.Context(), db, opts...)
	testenv.Must(t, err)

	time.AfterFunc(14*time.Second, fill(t, pool)) // the wait for a new connection would have been given up by then
	testenv.Must(t, leasedCalls(t, store)(t.Context(), "waits"))
	if n := pool.Stat().CanceledAcquireCount(); n > 0 {
		t.Errorf("%d waits for the pool were given up, want none", n)
	}
}

func TestPoolClosesAlthoughARequestHasNoAnswer(t *testing.T) {
	t.Parallel()
	pool, proxy, opts := farPool(t)
	store := openStore(t, pool, opts...)
	op := stores.Operation(t, "orders", store, idem.ExactlyOnce)

	pool.Reset()
	var session uint32 // of the only connection
	testenv.Must(t, pool.QueryRow(t.Context(), "SELECT CAST(pg_backend_pid() AS oid)").Scan(&session))
	cancelRequest := binary.BigEndian.AppendUint32([]byte{0x04, 0xd2, 0x16, 0x2e}, session)

	// The claim is lost, and its caller leaves. The server is out of reach from then on.
	ctx, leave := context.WithCancel(t.Context())
	var cancels atomic.Int64
	proxy.Handle(func(m faults.Message) faults.Fault {
		switch {
		case bytes.Contains(m.Data, cancelRequest):
			cancels.Add(1)
		case ctx.Err() == nil && bytes.Contains(m.Data, []byte("pg_try_advisory_xact_lock")):
			leave()
			return faults.Stall
		case ctx.Err() == nil:
			return faults.Pass
		}
		return faults.CutBefore
	})
	if err := idem.Do(ctx, "lost", func(context.Context) error { return nil }, idem.On(op)); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want the end of the context", err)
	}

	testenv.Must(t, store.Close())
	pool.Close()
	if n := cancels.Load(); n > 0 {
		t.Errorf("got %d cancel requests, want none: they could end the wait for a standby", n)
	}
}
