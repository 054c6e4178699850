package sqlconn

import (
	sqldriver "database/sql/driver"
	"io"
	"net"
	"testing"
	"time"

	"github.com/lib/pq"

	"github.com/idem-go/idem/internal/driverkit/sockets"
	"github.com/idem-go/idem/internal/driverkit/sqldial"
	"github.com/idem-go/idem/internal/testenv"
)

func TestEveryConnectionOfALargePoolKeepsItsStatements(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		const size = 50
		pool := s.newPool(size)
		for range 2 {
			var conns []*Conn
			for range size {
				conn := s.borrow(pool)
				testenv.Must(t, testenv.ErrorOf(conn.Statements(true).Exec(t.Context(), "a statement")))
				conns = append(conns, conn)
			}
			for _, conn := range conns {
				conn.Release()
			}
		}
		if got := s.prepared.Load(); got != size {
			t.Errorf("the statement was prepared %d times, want %d", got, size)
		}
	})
}

// The statements of an evicted connection stay on the server until the connection is closed.
func TestBusyConnectionKeepsItsStatementsWhileOthersComeAndGo(t *testing.T) {
	t.Parallel()
	withFakeServer(t, func(t *testing.T, s *fakeServer) {
		t.Helper()
		pool := s.newPool(2)
		pool.config.DB.SetMaxIdleConns(1)
		for range 400 {
			busy, surplus := s.borrow(pool), s.borrow(pool)
			testenv.Must(t, testenv.ErrorOf(busy.Statements(true).Exec(t.Context(), "a statement")))
			busy.Release()
			surplus.Release()
		}
		if got := s.prepared.Load(); got != 1 {
			t.Errorf("the statement was prepared %d times, want 1", got)
		}
	})
}

func TestConnectionsOfPgxAndOfAnEmbeddedDatabaseAreNotCached(t *testing.T) {
	t.Parallel()
	for name, adjust := range map[string]func(*Config){
		"pgx":      func(c *Config) { c.Pgx = true },
		"embedded": func(c *Config) { c.Server = nil },
	} {
		onFakeServer(t, name, func(t *testing.T, s *fakeServer) {
			t.Helper()
			config := s.config(1)
			adjust(&config)
			pool := NewPool(config)
			s.borrow(pool).Release()
			if cached := len(pool.connCache.byDriverConn); cached != 0 {
				t.Errorf("the cache holds %d connections, want none", cached)
			}
		})
	}
}

func TestStoreKnowsWhatToCloseToInterruptEachClient(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()

	config := &Config{Dialer: &sqldial.Dialer{Sockets: new(sockets.Set)}}
	var socket net.Conn
	dialed, err := sockets.Handshake(config.Dialer.Sockets, time.Minute, func(dial sockets.DialFunc) (_ *fakeConn, err error) {
		socket, err = dial(t.Context(), "tcp", listener.Addr().String())
		return new(fakeConn), err
	})
	testenv.Must(t, err)
	defer socket.Close()
	pqConn, err := pq.DialOpen(testenv.AcceptedLogin{}, "host=127.0.0.1 user=app sslmode=disable")
	testenv.Must(t, err)

	for name, c := range map[string]struct {
		conn           sqldriver.Conn
		socket         io.Closer
		ignoresContext bool
	}{
		"lib/pq":                         {pqConn, pqConn, true},
		"lib/pq in two wrappers":         {valueWrapper{&valueWrapper{pqConn}}, pqConn, true},
		"a socket that the store dialed": {dialed, socket, false},
		"another client":                 {new(fakeConn), nil, false},
	} {
		if got := newCachedConn(c.conn, config); got.socket != c.socket || got.ignoresContext != c.ignoresContext {
			t.Errorf("%s: got a %T and ignoresContext=%t, want a %T and %t", name, got.socket, got.ignoresContext, c.socket, c.ignoresContext)
		}
	}
}
