package idemsql

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/traits"
	"github.com/idem-go/idem/internal/wait"
)

// pool is a connection pool and its prepared statements.
type pool struct {
	db       *sqlx.DB
	prepared [statementCount]atomic.Pointer[sql.Stmt] // for transactions, and for SQLite
	conns    *connections
}

// connections lends the connections of a pool to the store, and watches them; see silence.go.
type connections struct {
	db      *sqlx.DB
	native  NativePool // nil: all connections come from db
	dialect *dialect
	config  *config
	place   *traits.Place

	turns    turns
	known    knownConns
	suspects suspects
	pings    chan struct{} // a semaphore; see [connections.lend]

	leftReadOnly atomic.Int64 // when a read-only server last made the store discard idle connections, in ns since 1970
	stuck        atomic.Int64 // how many connections were given up, and have not been closed by their client
}

func (s *Store) newConnections(db *sqlx.DB, native NativePool) *connections {
	cs := &connections{db: db, native: native, dialect: s.dialect, config: &s.config, place: s.place}
	cs.turns.size = func() int { return cs.stats().MaxOpenConnections }
	cs.pings = make(chan struct{}, max(cs.turns.size()/2, 1))
	return cs
}

func (cs *connections) stats() sql.DBStats {
	if cs.native != nil {
		return cs.native.Stats()
	}
	return cs.db.Stats()
}

// exhausted reports whether all connections are in use.
func (cs *connections) exhausted() bool {
	stats := cs.stats()
	return stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections
}

// remote reports whether a network may lie between the store and the database.
func (cs *connections) remote() bool { return cs.dialect.sessions != nil }

// borrow returns a connection, which the caller must release. Inside a transaction, it waits for at most waitInside.
func (cs *connections) borrow(ctx context.Context) (*conn, error) { return cs.borrowFor(ctx, forCalls) }

func (cs *connections) borrowFor(ctx context.Context, q queue) (*conn, error) {
	waiting, cancel := limitWaitInside(ctx)
	defer cancel()

	c, err := cs.takeTurn(waiting, q)
	if err != nil {
		return nil, explainWaitInside(waiting, err)
	}
	if err := c.connect(waiting); err != nil {
		c.release()
		return nil, explainWaitInside(waiting, err)
	}
	return c, nil
}

// takeTurn waits for a turn, and returns a conn that is not connected yet.
func (cs *connections) takeTurn(ctx context.Context, q queue) (*conn, error) {
	if !cs.remote() {
		return cs.newConn(ctx), nil
	}
	if err := cs.turns.take(ctx, q); err != nil {
		return nil, err
	}
	c := cs.newConn(ctx)
	c.hasTurn.Store(true)
	return c, nil
}

// discardTime is how long it may take to get an idle connection. pgx pings it first.
const discardTime = 100 * time.Millisecond

// discardIdle closes the idle connections of the pool, without changing its settings.
func (cs *connections) discardIdle(ctx context.Context) {
	if native, ok := cs.native.(lender); ok {
		ctx, cancel := context.WithTimeout(ctx, discardTime)
		defer cancel()
		native.DiscardIdle(ctx)
		return
	}

	var all sync.WaitGroup
	for range cs.db.Stats().Idle {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, discardTime)
			defer cancel()
			c := cs.newConn(ctx)
			c.unsuspected = true
			_ = c.connect(ctx) // if the ping fails, the pool has closed the connection
			c.discard()
			c.release()
		})
	}
	all.Wait()
}

// leaveReadOnly is called after a server has refused a write because it only reads. New connections may lead to a new
// primary. If they do not, reads must go on working, so it discards the idle connections at most once in a while.
func (cs *connections) leaveReadOnly(ctx context.Context) {
	last, now := cs.leftReadOnly.Load(), time.Now().UnixNano()
	if time.Duration(now-last).Abs() > wait.Silence/5 && cs.leftReadOnly.CompareAndSwap(last, now) {
		cs.discardIdle(ctx)
	}
}
