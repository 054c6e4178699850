package benchmarks_test

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// traffic counts what clients ask of a server.
type traffic struct {
	trips   atomic.Int64
	fetched atomic.Int64 // the bytes of the server's replies
	commits atomic.Int64 // only on PostgreSQL, and including transactions that only read
}

// distant is like delayed for a server that's 1 ms away, and counts the requests.
func (t *traffic) distant(b *testing.B, dsn string) string {
	b.Helper()
	return proxied(b, dsn, func(client, server net.Conn) {
		counted := &countedClient{Conn: client, traffic: t}
		go forward(server, counted, time.Millisecond/2)
		forward(counted, server, time.Millisecond/2)
	})
}

// countedClient is a proxy's connection to a client.
type countedClient struct {
	net.Conn

	traffic     *traffic
	awaitsReply atomic.Bool
}

func (c *countedClient) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 && !c.awaitsReply.Swap(true) {
		c.traffic.trips.Add(1)
	}
	return n, err
}

// readyOutsideTx is the message that ends PostgreSQL's reply if no transaction is open.
var readyOutsideTx = []byte("Z\x00\x00\x00\x05I")

func (c *countedClient) Write(p []byte) (int, error) {
	c.awaitsReply.Store(false)
	c.traffic.fetched.Add(int64(len(p)))
	if bytes.HasSuffix(p, readyOutsideTx) {
		c.traffic.commits.Add(1)
	}
	return c.Conn.Write(p)
}
