package postgres

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"maps"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/lib/pq"
)

// newConnector returns a connector of lib/pq that also has the sslmodes prefer and allow, which older versions lack.
func newConnector(s settings, d *dialer) (driver.Connector, error) {
	mode := cmp.Or(s["sslmode"], os.Getenv("PGSSLMODE"))
	// A root certificate or a service file may ask for TLS, so with them the default stays that of lib/pq, require.
	if mode == "" && cmp.Or(s["sslrootcert"], s["service"], os.Getenv("PGSSLROOTCERT"), os.Getenv("PGSERVICE")) == "" {
		mode = "prefer"
	}
	if mode != "prefer" && mode != "allow" {
		return d.connector(s, mode)
	}

	encrypted, err := d.connector(s, "require")
	if err != nil {
		return nil, err
	}
	plain, err := d.connector(s, "disable")
	return preferTLS{Connector: encrypted, plain: plain}, err
}

// preferTLS connects without TLS if the server has none.
type preferTLS struct {
	driver.Connector

	plain driver.Connector
}

// Connect implements [driver.Connector].
func (c preferTLS) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := c.Connector.Connect(ctx)
	if errors.Is(err, pq.ErrSSLNotSupported) {
		return c.plain.Connect(ctx)
	}
	return conn, err
}

// dialer gives up connections to a silent server. lib/pq keeps waiting after its context has ended, and such
// connections would fill a bounded pool for good.
type dialer struct {
	timeout time.Duration
	patient atomic.Bool // answers may take any time
}

func (d *dialer) connector(s settings, sslMode string) (driver.Connector, error) {
	if sslMode != "" {
		s = maps.Clone(s)
		s["sslmode"] = sslMode
	}
	connector, err := pq.NewConnector(s.dsn())
	if err != nil {
		return nil, err
	}
	connector.Dialer(d)
	return connector, nil
}

// Dial implements [pq.Dialer].
func (d *dialer) Dial(network, address string) (net.Conn, error) {
	return d.DialContext(context.Background(), network, address)
}

// DialTimeout implements [pq.Dialer].
func (d *dialer) DialTimeout(network, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return d.DialContext(ctx, network, address)
}

// DialContext implements [pq.DialerContext].
func (d *dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &timedConn{Conn: conn, dialer: d}, nil
}

// timedConn is a connection on which each request sets a deadline for its answer.
type timedConn struct {
	net.Conn

	dialer *dialer
	timed  atomic.Bool // lib/pq has set a deadline, for connect_timeout
}

// SetDeadline implements [net.Conn].
func (c *timedConn) SetDeadline(t time.Time) error {
	c.timed.Store(!t.IsZero())
	return c.Conn.SetDeadline(t)
}

// Write implements [net.Conn].
func (c *timedConn) Write(b []byte) (int, error) {
	if !c.timed.Load() && !c.dialer.patient.Load() {
		_ = c.Conn.SetDeadline(time.Now().Add(c.dialer.timeout)) // if the connection is closed, Write fails
	}
	return c.Conn.Write(b)
}
