package tests_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

// forgetfulStore has a pool of one connection, whose session can lose its prepared statements and
// stay open, as reportedly happens in Aurora's zero-downtime patch. The session then numbers its
// statements from 1 again, which is the worst case.
type forgetfulStore struct {
	*testStore

	server server
	direct *testStore // another process, whose sessions lose nothing
	dsn    string     // connects through a forgetfulConn

	losses            atomic.Int32
	requestsUntilLoss atomic.Int32 // if it's 1, the statements are lost just before the next request
	lockReleases      atomic.Int32
}

func onForgetfulStores(t *testing.T, test func(*testing.T, *forgetfulStore)) {
	t.Helper()
	for _, name := range []string{"mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &forgetfulStore{server: servers[name], direct: servers[name].open(t)}
			network := f.direct.table
			mysql.RegisterDialContext(network, f.dial)
			f.dsn = strings.Replace(f.direct.path, "@tcp(", "@"+network+"(", 1)
			f.restart(t)
			test(t, f)
		})
	}
}

// restart replaces the store and its pool with new ones.
func (f *forgetfulStore) restart(t *testing.T, opts ...idemsql.Option) {
	t.Helper()
	if f.testStore != nil {
		testenv.Must(t, f.db.Close())
	}
	f.testStore = f.server.openTable(t, f.dsn, f.direct.table, opts...)
	f.db.SetMaxOpenConns(1)
}

func restartWithBatches(t *testing.T, f *forgetfulStore) {
	t.Helper()
	f.restart(t)
	store, err := idemsql.New(new(batch.Probe).Into(t.Context()), f.db, f.opts...)
	testenv.Must(t, err)
	f.Store = store
}

func restartWithSecondPool(t *testing.T, f *forgetfulStore) {
	t.Helper()
	second := f.server.pool(t, f.dsn)
	t.Cleanup(func() { _ = second.Close() })
	f.restart(t, idemsql.WithSecondPool(second))
}

// loseStatements makes every session lose its statements before its next request.
func (f *forgetfulStore) loseStatements() { f.losses.Add(1) }

func (f *forgetfulStore) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &forgetfulConn{Conn: conn, store: f, losses: f.losses.Load()}, nil
}

// These describe the protocol's packets. A command, or the status of a reply, follows the header,
// and a statement's ID follows that.
const (
	sequenceAt, commandAt, statementIDAt, statementIDEnd = 3, 4, 5, 9

	prepareCommand, executeCommand, closeCommand = 0x16, 0x17, 0x19
)

// forgetfulConn gives the client its own statement IDs, and translates them for the server until it
// forgets them. It relies on the client to send one command in each write.
type forgetfulConn struct {
	net.Conn

	store       *forgetfulStore
	losses      int32    // how many of the store's losses the session went through
	serverIDs   []uint32 // the client's ID is the index plus 1
	isPreparing bool
}

func (c *forgetfulConn) Write(packet []byte) (int, error) {
	if len(packet) <= commandAt || packet[sequenceAt] != 0 { // part of the handshake
		return c.Conn.Write(packet)
	}
	if c.store.requestsUntilLoss.Add(-1) == 0 {
		c.store.loseStatements()
	}
	if losses := c.store.losses.Load(); losses != c.losses {
		c.losses, c.serverIDs = losses, nil
	}
	if bytes.Contains(packet, []byte("RELEASE_ALL_LOCKS")) {
		c.store.lockReleases.Add(1)
	}

	switch packet[commandAt] {
	case prepareCommand:
		c.isPreparing = true
	case executeCommand, closeCommand:
		packet = bytes.Clone(packet)
		var serverID uint32 // no statement has the ID 0
		if id := int(binary.LittleEndian.Uint32(packet[statementIDAt:])); id <= len(c.serverIDs) {
			serverID = c.serverIDs[id-1]
		}
		binary.LittleEndian.PutUint32(packet[statementIDAt:], serverID)
	}
	return c.Conn.Write(packet)
}

func (c *forgetfulConn) Read(reply []byte) (int, error) {
	if !c.isPreparing {
		return c.Conn.Read(reply)
	}
	c.isPreparing = false
	n, err := io.ReadAtLeast(c.Conn, reply, statementIDEnd)
	if err == nil && reply[commandAt] == 0 {
		c.serverIDs = append(c.serverIDs, binary.LittleEndian.Uint32(reply[statementIDAt:]))
		binary.LittleEndian.PutUint32(reply[statementIDAt:], uint32(len(c.serverIDs)))
	}
	return n, err
}
