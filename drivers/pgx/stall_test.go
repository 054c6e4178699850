package idempgx_test

import (
	"context"
	"crypto/rand"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem/conformance/faults"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// stallingNetwork leads to PostgreSQL. After a stall, the connections that were already open
// receive their data late, but a handshake that began during the stall hangs until the test ends.
type stallingNetwork struct {
	working, hanging *faults.Proxy
	stalled          atomic.Bool
}

func (n *stallingNetwork) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	proxy := n.working
	if n.stalled.Load() {
		proxy = n.hanging
	}
	return new(net.Dialer).DialContext(ctx, network, proxy.Addr())
}

func (n *stallingNetwork) stall() {
	n.stalled.Store(true)
	n.working.Silence(faults.ToServer, faults.ToClient)
}

func (n *stallingNetwork) resume() {
	n.stalled.Store(false)
	n.working.Deliver()
}

// poolOnStallingNetwork returns a pool that never gives up on a handshake.
func poolOnStallingNetwork(t *testing.T) (*pgxpool.Pool, *stallingNetwork) {
	t.Helper()
	config, err := pgxpool.ParseConfig(testenv.Backend(t, testenv.Postgres))
	testenv.Must(t, err)
	config.MaxConns = farPoolSize
	config.ConnConfig.ConnectTimeout = time.Hour

	network := new(stallingNetwork)
	config.ConnConfig.DialFunc = network.dial
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close) // runs after the proxies close, because it waits for its connections

	newProxy := func() *faults.Proxy {
		proxy, err := faults.NewProxy(net.JoinHostPort(config.ConnConfig.Host, strconv.Itoa(int(config.ConnConfig.Port))))
		testenv.Must(t, err)
		t.Cleanup(func() { _ = proxy.Close() })
		return proxy
	}
	network.working = newProxy()
	network.hanging = newProxy()
	network.hanging.SilenceAll(faults.ToServer, faults.ToClient)
	return pool, network
}

// If a caller that times out closed its healthy connection, the replacements would fill the pool
// with handshakes that hang.
func TestCallsSucceedAfterAStallWithoutWaitingForHangingHandshakes(t *testing.T) {
	t.Parallel()
	const (
		callers       = 3 * farPoolSize
		stall         = 4 * time.Second
		callerTimeout = 200 * time.Millisecond
	)

	table := testenv.UniqueName()
	admin := newPool(t, testenv.Backend(t, testenv.Postgres))
	t.Cleanup(func() { exec(t, admin, "DROP TABLE IF EXISTS "+table+", "+table+"_version") })
	pool, network := poolOnStallingNetwork(t)
	call := leasedCalls(t, openStore(t, pool, idemsql.WithTable(table), idemsql.WithSweep(0)))
	fill(t, pool)()

	network.stall()
	stalled, cancel := context.WithTimeout(t.Context(), stall)
	defer cancel()
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			for stalled.Err() == nil {
				ctx, cancel := context.WithTimeout(stalled, callerTimeout)
				if err := call(ctx, rand.Text()); err == nil {
					t.Error("a call succeeded during the stall")
				}
				cancel()
			}
		})
	}
	all.Wait()
	network.resume()

	ctx, giveUp := context.WithTimeout(t.Context(), time.Minute) // the handshakes never end, so this only ends a failing test
	defer giveUp()
	for range callers {
		all.Go(func() {
			if err := call(ctx, rand.Text()); err != nil {
				t.Errorf("got %v while %d handshakes hang in the pool, want a success", err, pool.Stat().ConstructingConns())
			}
		})
	}
	all.Wait()
}
