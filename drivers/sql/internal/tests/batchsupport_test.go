package tests_test

import (
	"context"
	"database/sql"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// patientLease is so long that a renewal is never sent alone just because the machine is slow.
const patientLease = 6 * time.Hour

// onKindsBatchedInRuns runs a test for renewals and for steps, on each server.
func onKindsBatchedInRuns(t *testing.T, test func(*testing.T, server, batch.Kind)) {
	t.Helper()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		for _, kind := range []batch.Kind{batch.Renewal, batch.Step} {
			t.Run(kind.String(), func(t *testing.T) {
				t.Parallel()
				test(t, s, kind)
			})
		}
	})
}

// stepCompletionOf returns the completion of p as a step, whose parent no other step shares.
func stepCompletionOf(p driver.ClaimParams) driver.CompleteParams {
	step := completionOf(p, p.Key.ID)
	step.Step = &driver.StepOf{Key: key("parent of " + p.Key.ID), Generation: 1, Name: "step " + p.Key.ID}
	return step
}

// send renews p's lease or completes it as a step.
func (b *testStore) send(ctx context.Context, kind batch.Kind, p driver.ClaimParams) error {
	if kind == batch.Renewal {
		return testenv.ErrorOf(b.Renew(ctx, renewalOf(p, patientLease)))
	}
	return testenv.ErrorOf(b.Complete(ctx, stepCompletionOf(p)))
}

// sendAtOnce calls send for all claims at once, and checks that each succeeds.
func (b *testStore) sendAtOnce(kind batch.Kind, claims []driver.ClaimParams) {
	atOnce(claims, func(p driver.ClaimParams) {
		if err := b.send(b.t.Context(), kind, p); err != nil {
			b.t.Errorf("%q: got %v, want the %v to succeed", p.Key.ID, err, kind)
		}
	})
}

// claimFullBatch makes b send only full batches, and claims enough keys to fill one.
func (b *testStore) claimFullBatch() ([]driver.ClaimParams, *batch.Probe) {
	probe := b.onlyFullBatches()
	claims := members("k")
	atOnce(claims, b.claimNew)
	return claims, probe
}

// forget lets p's lease expire, and then deletes its record, as an operator would.
func (b *testStore) forget(p *driver.ClaimParams) {
	b.t.Helper()
	b.db.MustExec(b.db.Rebind("UPDATE "+b.table+" SET lease_end = claimed_at - 1000 WHERE token = ?"), p.Token[:])
	found, err := b.Inspect(b.t.Context(), driver.InspectParams{Key: p.Key})
	testenv.Must(b.t, err)
	res, err := b.Resolve(b.t.Context(), driver.ResolveParams{Key: p.Key, Fence: found.Record.Fence, Action: driver.ResolveForget, Format: 1})
	if err != nil || !res.Applied {
		b.t.Fatalf("got %+v and %v, want the key to be forgotten", res, err)
	}
}

func wantServed(t *testing.T, probe *batch.Probe, kind batch.Kind, want int64) {
	t.Helper()
	if got := probe.Served(kind); got != want {
		t.Errorf("batches served %d requests of the kind %v, want %d", got, kind, want)
	}
}

// onSimulatedClock runs a test on a clock that stands still while the server is working.
func (s server) onSimulatedClock(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testenv.Backend(t, s.backend) // skip before entering the bubble
	synctest.Test(t, func(t *testing.T) {
		test(t)
		time.Sleep(2 * time.Minute) // lets the watchdog and any background requests finish
	})
}

// mortalNetwork dials connections that can die silently. Unlike a proxy, it lets a simulated clock
// advance while a client waits on such a connection.
type mortalNetwork struct {
	dials    atomic.Int64
	deadUpTo atomic.Int64 // the connections that were dialed up to this count are dead
}

// failOver kills the open connections. New ones work.
func (n *mortalNetwork) failOver() { n.deadUpTo.Store(n.dials.Load()) }

func (n *mortalNetwork) Dial(network, address string) (net.Conn, error) {
	return n.DialContext(context.Background(), network, address)
}

func (n *mortalNetwork) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return n.Dial(network, address)
}

func (n *mortalNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &mortalConn{Conn: conn, network: n, number: n.dials.Add(1), closed: make(chan struct{})}, nil
}

type mortalConn struct {
	net.Conn

	network   *mortalNetwork
	number    int64
	closed    chan struct{}
	closeOnce sync.Once
}

func (c *mortalConn) isDead() bool { return c.number <= c.network.deadUpTo.Load() }

func (c *mortalConn) Write(data []byte) (int, error) {
	if c.isDead() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

func (c *mortalConn) Read(data []byte) (int, error) {
	if c.isDead() {
		<-c.closed
		return 0, net.ErrClosed
	}
	return c.Conn.Read(data)
}

func (c *mortalConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// overMortalNetwork returns a copy of b, which must be on PostgreSQL, whose pool has one connection.
// Call onlyFullBatches or claimFullBatch to open its store.
func (s server) overMortalNetwork(t *testing.T, b *testStore) (*testStore, *mortalNetwork) {
	t.Helper()
	network := new(mortalNetwork)
	connector, err := pq.NewConnector(b.path)
	testenv.Must(t, err)
	connector.Dialer(network)
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(1)
	t.Cleanup(func() { _ = db.Close() })
	return &testStore{t: t, db: sqlx.NewDb(db, s.driver), path: b.path, table: b.table, opts: b.opts}, network
}
