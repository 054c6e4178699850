package idemgoredis_test

import (
	"context"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// wire records what a client sends on each of its connections.
type wire struct {
	mu    sync.Mutex
	conns []*conn
	lost  string // if the client sends this command, its connection breaks after the reply of the server
}

type conn struct {
	net.Conn

	wire     *wire
	names    []string  // the names of the commands
	deadline time.Time // until when the client waits for a reply
	broken   bool
}

// watched returns a client, and a wire that records what it sends.
func watched(t testing.TB, o *redis.UniversalOptions) (redis.UniversalClient, *wire) {
	t.Helper()
	w := &wire{}
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.conns = append(w.conns, &conn{Conn: c, wire: w})
		return w.conns[len(w.conns)-1], nil
	}
	return dial(t, o), w
}

// lose makes the wire break each connection on which a command with this name is sent.
func (w *wire) lose(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = name
}

// deadline returns the latest time until which the client would have waited for a reply.
func (w *wire) deadline() (latest time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		if c.deadline.After(latest) {
			latest = c.deadline
		}
	}
	return latest
}

// of calls f, and returns the EVAL, EVALSHA, WAIT and WAITAOF commands sent meanwhile. Each string
// lists the commands of one connection, for example "EVALSHA WAIT".
func (w *wire) of(f func()) []string {
	w.mu.Lock()
	for _, c := range w.conns {
		c.names = nil
	}
	w.mu.Unlock()
	f()
	w.mu.Lock()
	defer w.mu.Unlock()
	var sent []string
	for _, c := range w.conns {
		if len(c.names) > 0 {
			sent = append(sent, strings.Join(c.names, " "))
		}
	}
	return sent
}

var command = regexp.MustCompile(`(?i)\*\d+\r\n\$\d+\r\n(EVALSHA|EVAL|WAIT|WAITAOF)\r\n`)

func (c *conn) Write(b []byte) (int, error) {
	c.wire.mu.Lock()
	for _, found := range command.FindAllSubmatch(b, -1) {
		c.names = append(c.names, strings.ToUpper(string(found[1])))
	}
	c.broken = c.broken || slices.Contains(c.names, c.wire.lost)
	c.wire.mu.Unlock()
	return c.Conn.Write(b)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	if t.After(c.deadline) {
		c.deadline = t
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	if c.broken {
		_ = c.Close()
		return 0, io.EOF
	}
	return n, err
}
