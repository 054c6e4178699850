package testenv

import (
	"io"
	"net"
	"strings"
	"time"
)

// AcceptedLogin is a dialer for lib/pq that uses no network. Its connections act like a PostgreSQL
// server that accepts the login and then hangs up.
type AcceptedLogin struct{}

// Dial implements pq.Dialer.
func (AcceptedLogin) Dial(string, string) (net.Conn, error) {
	const authenticationOK, readyForQuery = "R\x00\x00\x00\x08\x00\x00\x00\x00", "Z\x00\x00\x00\x05I"

	return cannedConn{reply: strings.NewReader(authenticationOK + readyForQuery)}, nil
}

// DialTimeout implements pq.Dialer.
func (l AcceptedLogin) DialTimeout(network, address string, _ time.Duration) (net.Conn, error) {
	return l.Dial(network, address)
}

// cannedConn ignores what it's sent, and has a fixed reply.
type cannedConn struct {
	net.Conn

	reply io.Reader
}

func (c cannedConn) Read(b []byte) (int, error) { return c.reply.Read(b) }
func (cannedConn) Write(b []byte) (int, error)  { return len(b), nil }
func (cannedConn) SetDeadline(time.Time) error  { return nil }
func (cannedConn) Close() error                 { return nil }
