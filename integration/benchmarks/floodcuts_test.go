package benchmarks_test

import (
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

const floodCutInterval = 5 * time.Second

// openCutSQL is like openThrottledSQL, but at each interval, the next request to arrive breaks its
// connection.
func openCutSQL(b *testing.B, client string, backend testenv.Name) driver.Driver {
	b.Helper()
	dsn := testenv.Backend(b, backend)
	table := connectServer(b, client, dsn).table

	var nextCut atomic.Int64
	nextCut.Store(time.Now().Add(floodCutInterval).UnixNano())
	db := sqlx.MustOpen(client, proxied(b, dsn, func(client, server net.Conn) {
		go forward(server, cutConn{client, &nextCut}, floodTrip/2)
		forward(client, server, floodTrip/2)
	}))
	b.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(throttledConnections)
	db.SetMaxIdleConns(throttledConnections)
	store, err := idemsql.New(b.Context(), db, idemsql.WithTable(table))
	testenv.Must(b, err)
	return store
}

type cutConn struct {
	net.Conn

	nextCut *atomic.Int64 // shared by the pool's connections
}

func (c cutConn) Read(request []byte) (int, error) {
	n, err := c.Conn.Read(request)
	due := c.nextCut.Load()
	if err == nil && time.Now().UnixNano() >= due && c.nextCut.CompareAndSwap(due, due+int64(floodCutInterval)) {
		_ = c.Close()
		return 0, net.ErrClosed
	}
	return n, err
}
