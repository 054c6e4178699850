package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
)

// Native is a pool of a client other than database/sql.
type Native struct {
	// Pool leaves the choice of the connection to the client. Its Statements may be nil: those outside transactions then go
	// through database/sql.
	Pool  Client
	Stats func() sql.DBStats

	// Lend returns one connection, and DiscardIdle closes the idle ones. Both are nil if the pool lends none.
	Lend        func(context.Context) (NativeConn, error)
	DiscardIdle func(context.Context)

	// Connector opens connections that the pool does not count. It may be nil.
	Connector func() sqldriver.Connector
}

// Client is a pool or a connection of a native client.
type Client interface {
	Begin(ctx context.Context, o *sql.TxOptions) (Tx, error)
	// Statements returns what runs statements outside transactions.
	Statements() Statements
}

// NativeConn is a connection of a [Native] pool.
type NativeConn struct {
	Client

	// Release gives the connection back. Detach makes the pool forget it at once, and Release close it.
	Release, Detach func()
}

// acquireNativeConn returns a connection of the native pool. pgxpool pings a connection that has been idle, and if that one is dead,
// goes on counting it for 15 s. So only half of the pool may be pinged at a time.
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
