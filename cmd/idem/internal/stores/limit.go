package stores

import (
	"context"
	"database/sql"
	"net"
	"sync/atomic"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/lib/pq"
)

// Limit bounds the pool of a SQL store, and gives up connections to PostgreSQL that have not
// answered a request within silence. The Redis client has limits of its own.
func (s *Store) Limit(connections int, silence time.Duration) {
	if s.pool == nil {
		return
	}
	s.pool.db.SetMaxOpenConns(connections)
	s.pool.db.SetMaxIdleConns(connections)
	s.pool.db.SetConnMaxIdleTime(time.Minute)
	s.pool.silence.Store(int64(silence))
}

// pool is a pool of SQL connections. It is also the dialer for lib/pq, which keeps waiting for a
// silent server after its context has ended. Such connections would fill a bounded pool for good.
type pool struct {
	db      *sqlx.DB
	silence atomic.Int64 // a time.Duration; 0: no limit
}

func newPool(driverName, dsn string) (p *pool, err error) {
	p = &pool{}
	if driverName != "postgres" {
		p.db, err = sqlx.Open(driverName, dsn)
		return p, err
	}

	connector, err := pq.NewConnector(dsn)
	if err != nil {
		return nil, err
	}
	connector.Dialer(p)
	p.db = sqlx.NewDb(sql.OpenDB(connector), driverName)
	return p, nil
}

// Dial implements [pq.Dialer].
func (p *pool) Dial(network, address string) (net.Conn, error) {
	return p.DialContext(context.Background(), network, address)
}

// DialTimeout implements [pq.Dialer].
func (p *pool) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return p.DialContext(ctx, network, address)
}

// DialContext implements [pq.DialerContext].
func (p *pool) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: time.Duration(p.silence.Load())}
	conn, err := dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &timedConn{conn, p}, nil
}

// timedConn is a connection on which each request sets a deadline for its answer.
type timedConn struct {
	net.Conn

	pool *pool
}

// Write implements [net.Conn].
func (c *timedConn) Write(b []byte) (int, error) {
	if silence := time.Duration(c.pool.silence.Load()); silence > 0 {
		_ = c.SetDeadline(time.Now().Add(silence)) // if the connection is closed, Write fails
	}
	return c.Conn.Write(b)
}
