package sqlconn

import (
	"cmp"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"io"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/idem-go/idem/internal/failure"
)

// knownConns keeps statements prepared on each connection. A sql.Stmt does that too, but it chooses its connection
// itself, and the store could then not close one that is silent or read-only.
type knownConns struct {
	mu    sync.Mutex
	byKey map[any]*knownConn // by the connection of the Go driver
	uses  int64
	peak  int // the most connections that the pool was seen to have
}

// knownConn is what the store keeps about a connection. Only the borrower of the connection uses prepared.
type knownConn struct {
	key      any
	lastUse  int64
	prepared map[string]driverStmt // by their text; a nil value: the Go driver needs the text

	// socket ends a wait for a reply that the end of a context does not end: any wait of lib/pq, and that of MySQL's client for
	// a COMMIT. It is nil unless the client is lib/pq, or the store has dialled the connection.
	socket         io.Closer
	ignoresContext bool // the client is lib/pq
}

// driverStmt is a statement of a Go driver that supports contexts.
type driverStmt interface {
	sqldriver.StmtExecContext
	sqldriver.StmtQueryContext
}

// of returns what is known about a connection of the pool, or nil if connections of its Go driver cannot be told apart.
func (ks *knownConns) of(conn *sql.Conn, config *Config) (k *knownConn) {
	_ = conn.Raw(func(inner any) error {
		ks.mu.Lock()
		defer ks.mu.Unlock()
		if t := reflect.TypeOf(inner); t.Kind() != reflect.Pointer && !reflect.ValueOf(inner).Comparable() {
			return nil
		}
		if k = ks.byKey[inner]; k == nil {
			k = newKnownConn(inner, config)
		}
		ks.uses++
		k.lastUse = ks.uses
		return nil
	})
	if k != nil && len(k.prepared) == 0 {
		ks.add(k, config.DB.Stats().OpenConnections)
	}
	return k
}

func newKnownConn(inner any, config *Config) *knownConn {
	k := &knownConn{key: inner, prepared: map[string]driverStmt{}, socket: pqConnIn(inner)}
	k.ignoresContext = k.socket != nil
	if conn, ok := inner.(sqldriver.Conn); ok && k.socket == nil && config.Dialer != nil {
		k.socket = config.Dialer.Sockets.Of(conn)
	}
	return k
}

// add adds a connection. database/sql does not tell when it closes one, so add forgets those that have been unused for
// longest, once there are many more than the pool has ever had.
func (ks *knownConns) add(k *knownConn, open int) {
	const spare = 32

	ks.mu.Lock()
	defer ks.mu.Unlock()
	if ks.byKey == nil {
		ks.byKey = map[any]*knownConn{}
	}
	ks.byKey[k.key] = k
	ks.peak = max(ks.peak, open)
	if len(ks.byKey) > 2*ks.peak+spare {
		all := slices.Collect(maps.Values(ks.byKey))
		delete(ks.byKey, slices.MinFunc(all, func(a, b *knownConn) int { return cmp.Compare(a.lastUse, b.lastUse) }).key)
	}
}

func (ks *knownConns) forget(k *knownConn) {
	if k != nil {
		ks.mu.Lock()
		defer ks.mu.Unlock()
		delete(ks.byKey, k.key)
	}
}

// pqConnIn returns the connection of lib/pq that conn is or wraps, or nil.
func pqConnIn(conn any) io.Closer {
	for range MaxWrappers {
		if failure.DeclaredIn(conn, "github.com/lib/pq") {
			closer, _ := conn.(io.Closer)
			return closer
		}
		if conn == nil || failure.DeclaredIn(conn, failure.MySQLClient) {
			break
		}
		conn = Unwrap(conn)
	}
	return nil
}

// prepare returns the statement with this text, and prepares it if necessary. It returns nil if the text has to be sent.
func (c *Conn) prepare(ctx context.Context, text string) (driverStmt, error) {
	if _, ok := c.known.prepared[text]; !ok {
		err := c.do(ctx, alone, func(ctx context.Context) error {
			return c.sql.Raw(func(inner any) error { return c.known.prepare(ctx, inner, text) })
		})
		if err != nil {
			return nil, err
		}
	}
	return c.known.prepared[text], nil
}

func (k *knownConn) prepare(ctx context.Context, conn any, text string) (err error) {
	var st sqldriver.Stmt
	switch conn := conn.(type) {
	case sqldriver.ConnPrepareContext:
		st, err = conn.PrepareContext(ctx, text)
	case sqldriver.Conn:
		st, err = conn.Prepare(text)
	}
	if err != nil {
		return err
	}

	usable, ok := st.(driverStmt)
	k.prepared[text] = usable
	if !ok {
		return st.Close()
	}
	return nil
}
