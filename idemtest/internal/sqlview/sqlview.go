// Package sqlview gives a simulated process its own view of a database/sql pool.
//
// A view is a second pool, whose driver reports each statement to the simulation and then sends it
// through the real pool. It needs no DSN, and it attributes even a statement without a context to
// the right process. A crash freezes the caller above the real pool, where it holds none of that
// pool's locks, so the real transaction can still be rolled back.
package sqlview

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"

	"github.com/idem-go/idem/internal/driverkit/sqlsim"
)

// Config describes a view.
type Config struct {
	Pool      *sql.DB // the real pool
	Simulator sqlsim.Simulator
	// KeepsConnections is for SQLite, where closing the last connection deletes an in-memory
	// database. Otherwise, a real connection is closed after a fault, which is the only portable
	// way to free its session's locks.
	KeepsConnections bool
}

// Open returns a view that closes when its process ends.
func Open(c Config) *sql.DB {
	alive, end := context.WithCancel(context.Background())
	connector := &connector{Config: c, alive: alive}
	view := sql.OpenDB(connector)
	c.Simulator.Watch(sqlsim.Pool{Close: func() {
		end()
		connector.disconnectAll()
		_ = view.Close() // it only closes connections, which can't fail
	}})
	return view
}

var errProcessEnded = errors.New("idemtest: this pool's simulated process has stopped")

type connector struct {
	Config

	alive context.Context //nolint:containedctx // it's done when the process ends, which interrupts running statements

	mu    sync.Mutex
	conns []*conn
}

// Driver returns the real driver, because libraries choose their dialect by its type.
func (c *connector) Driver() driver.Driver { return c.Pool.Driver() }

func (c *connector) Connect(context.Context) (driver.Conn, error) {
	opened := &conn{connector: c, session: c.Simulator.Connect()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns = append(c.conns, opened)
	return opened, nil
}

// disconnectAll drops the connections that the process still holds, as its operating system would.
func (c *connector) disconnectAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, opened := range c.conns {
		opened.release(true)
	}
}
