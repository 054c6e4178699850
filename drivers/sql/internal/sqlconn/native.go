package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
)

// Native is a pool of a client other than database/sql.
type Native struct {
	// Pool runs each request on a connection that the client chooses. If its Statements returns nil, statements outside transactions
	// go through database/sql.
	Pool  Client
	Stats func() sql.DBStats

	// Lend acquires one connection, and DiscardIdle closes the idle ones. Both are nil if the pool does not hand out connections.
	Lend        func(context.Context) (NativeConn, error)
	DiscardIdle func(context.Context)

	// Connector opens connections that the pool does not count. It may be nil.
	Connector func() sqldriver.Connector
}

// Client is a pool or a connection of a native client.
type Client interface {
	Begin(ctx context.Context, o *sql.TxOptions) (Tx, error)
	// Statements returns the runner for statements outside transactions.
	Statements() Statements
}

// NativeConn is a connection of a [Native] pool.
type NativeConn struct {
	Client

	// Release returns the connection to the pool. Detach removes it from the pool at once, so that Release closes it.
	Release, Detach func()
}

// acquireNativeConn returns a connection of the native pool. pgxpool pings a connection that has been idle, and counts a dead
// connection against its size for another 15 s. So at most half of the pool may be pinged at a time, or dead connections could fill
// it.
func (p *Pool) acquireNativeConn(ctx context.Context) (NativeConn, error) {
	if p.Stats().Idle > 0 {
		select {
		case p.pingSlots <- struct{}{}:
		case <-ctx.Done():
			return NativeConn{}, ctx.Err()
		}
		defer func() { <-p.pingSlots }()
	}
	return p.config.Native.Lend(ctx)
}
