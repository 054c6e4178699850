package topologies_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"
	"go.uber.org/goleak"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
)

// countingDialer counts its connections, because a silent host never learns that one was closed.
type countingDialer struct{ open atomic.Int64 }

func (d *countingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	d.open.Add(1)
	return countedConn{Conn: conn, onClose: sync.OnceFunc(func() { d.open.Add(-1) })}, nil
}

func (d *countingDialer) checkAtMost(limit int) error {
	if open := int(d.open.Load()); open > limit {
		return fmt.Errorf("got %d open connections, want at most %d", open, limit)
	}
	return nil
}

// Dial and DialTimeout complete [pq.Dialer], although lib/pq prefers DialContext.
func (*countingDialer) Dial(string, string) (net.Conn, error) { return nil, errors.ErrUnsupported }

func (*countingDialer) DialTimeout(string, string, time.Duration) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}

type countedConn struct {
	net.Conn

	onClose func()
}

func (c countedConn) Close() error {
	c.onClose()
	return c.Conn.Close()
}

func (d *countingDialer) openPools(t *testing.T, dsn string) []*sql.DB {
	t.Helper()
	pgxConfig, err := pgx.ParseConfig(dsn)
	testenv.Must(t, err)
	pgxConfig.DialFunc = d.DialContext
	pqConnector, err := pq.NewConnector(dsn)
	testenv.Must(t, err)
	pqConnector.Dialer(d)
	return []*sql.DB{stdlib.OpenDB(*pgxConfig), sql.OpenDB(pqConnector)}
}

//nolint:paralleltest // it looks at all goroutines
func TestSessionChecksLeaveNothingBehindAPoolThatIsClosedDuringAnOutage(t *testing.T) {
	server := postgres(t)
	hosts := []*faults.Proxy{newProxy(t, server.Host), newProxy(t, server.Host), newProxy(t, server.Host)}
	tables := []string{newTable(t, server), newTable(t, server)}
	const proxyMethod = "github.com/idem-go/idem/conformance/faults.(*Proxy)."
	ignored := []goleak.Option{goleak.IgnoreCurrent(), goleak.IgnoreAnyFunction(proxyMethod + "relay"), goleak.IgnoreAnyFunction(proxyMethod + "forward")}

	var dialer countingDialer
	pools := dialer.openPools(t, dsnWithHosts(t, server, hosts[0].Addr(), hosts[1].Addr(), hosts[2].Addr()))
	var ops []*idem.Operation
	for i, db := range pools {
		ops = append(ops, newOperation(t, db, tables[i], idem.AtLeastOnce))
		fillPool(t, db)
	}
	for _, host := range hosts {
		host.SilenceAll(faults.ToServer, faults.ToClient)
	}

	// The callers stay long enough for a session check to begin its dial.
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	var callers sync.WaitGroup
	for _, op := range ops {
		for order := range poolSize {
			callers.Go(func() {
				if err := pay(ctx, op, order); err == nil {
					t.Error("a call succeeded although every host is silent")
				}
			})
		}
	}
	callers.Wait()

	closedAt := time.Now()
	for _, db := range pools {
		go db.Close() // if it hangs, its goroutine is reported
	}
	await := func(check func() error) {
		t.Helper()
		for tick := time.Tick(time.Second); check() != nil && time.Since(closedAt) < 90*time.Second; {
			<-tick
		}
		testenv.Must(t, check())
	}

	// A connection that may be committing is left to the network, because closing it would make pgx
	// cancel a commit that waits for a standby. Unlike a real network, the proxy never gives up on
	// a connection itself.
	await(func() error { return dialer.checkAtMost(len(pools) * poolSize) })
	hosts[0].Cut()
	await(func() error { return errors.Join(dialer.checkAtMost(0), goleak.Find(ignored...)) })
	t.Logf("nothing was left after %v", time.Since(closedAt).Round(time.Second))
}
