package sqlconn

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"io"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// Discard makes Release close the connection.
func (c *Conn) Discard() { c.discarded.Store(true) }

// Discarded reports whether Release will close the connection.
func (c *Conn) Discarded() bool { return c.discarded.Load() }

// abortedConnCloseTimeout is how long a client may take to close an aborted connection. After that, the slot is released anyway.
const abortedConnCloseTimeout = 250 * time.Millisecond

// abort closes the connection, and makes its pending request return cause. Only pgx also asks the server to cancel the statement.
func (c *Conn) abort(cause error) {
	c.abortWith(cause, func() {
		if socket := c.socket(); socket != nil {
			go socket.Close()
		} else {
			c.cancel()
		}
	})
}

// abortAndCancelQuery closes the connection, and asks the server to cancel its statement.
func (c *Conn) abortAndCancelQuery() {
	c.abortWith(errAbandoned, func() {
		c.cancel()
		if socket := c.socket(); socket != nil { // lib/pq sends no cancel request once its socket is closed
			time.AfterFunc(wait.ReplyTimeout/2, func() { _ = socket.Close() })
		}
	})
}

func (c *Conn) abortWith(cause error, closeConn func()) {
	c.abortOnce.Do(func() {
		c.Discard()
		c.abortErr = cause
		close(c.aborted)
		time.AfterFunc(abortedConnCloseTimeout, c.freeSlot)
		closeConn()
	})
}

// freeSlot releases the connection's slot in the pool's queue. Further calls do nothing.
func (c *Conn) freeSlot() {
	if c.holdsPoolQueueSlot.Swap(false) {
		c.pool.queue.releaseSlot()
	}
}

// socket returns the closer that interrupts a pending request, or nil if only cancelling the context can interrupt it.
func (c *Conn) socket() io.Closer {
	if b := c.atomicBorrowedConn.Load(); b != nil && b.cacheEntry != nil {
		return b.cacheEntry.socket
	}
	return nil
}

// Release gives the connection back to the pool, or closes it. It does not wait for an abandoned request.
func (c *Conn) Release() {
	if r := c.abandonedRequest; r != nil {
		go c.closeWhenRequestReturns(r)
		return
	}
	if c.sawReadOnlyError {
		c.pool.discardIdleAfterReadOnly(context.WithoutCancel(c.ctx))
	}
	c.close()
}

// StuckRemedy tells the user how to make the client close a connection that hangs.
const StuckRemedy = "set readTimeout (MySQL) or connect_timeout (PostgreSQL) in the DSN"

// closeWhenRequestReturns closes the connection when its abandoned request has returned.
func (c *Conn) closeWhenRequestReturns(r *request) {
	select {
	case <-r.done:
	case <-c.aborted:
		c.pool.awaitAbortedRequest(r.done)
	}

	if r.err != nil || !r.kind.acquiresConn() && r.kind != kindAutocommit { // the state of the session is not known
		c.Discard()
	}
	if r.panicValue != nil && c.sql != nil { // database/sql may still hold a lock of the connection
		c.Discard()
		c.freeSlot()
		closeDriverConn(c.sql.Conn)
	}
	c.close()
}

// awaitAbortedRequest waits until the client returns from a request on an aborted connection, and warns if that takes long.
func (p *Pool) awaitAbortedRequest(returned <-chan struct{}) {
	if p.watchdog != nil && !wait.For(context.Background(), returned, wait.ReplyTimeout) {
		p.stuckConns.Add(1)
		defer p.stuckConns.Add(-1)
		p.config.Log.Logger().Warn("idemsql: an unresponsive connection is still occupying the pool",
			"hint", "the Go driver has not closed it; "+StuckRemedy)
	}
	<-returned
}

func (c *Conn) close() {
	defer c.freeSlot()
	defer c.cancel()

	if c.Discarded() {
		c.closeDiscarded()
	}
	switch {
	case c.sql != nil:
		_ = c.sql.Close()
	case c.nativeConn.Release != nil:
		c.nativeConn.Release()
	}
}

// closeDiscarded closes the connection without waiting for the server.
func (c *Conn) closeDiscarded() {
	if c.nativeConn.Detach != nil {
		c.nativeConn.Detach()
		return
	}
	if socket := c.socket(); socket != nil {
		_ = socket.Close() // otherwise lib/pq waits for the reply to closing each statement
	} else {
		c.cancel()
	}
	if c.tx != nil {
		_ = c.tx.Rollback(c.ctx) // database/sql keeps the connection until its transaction has ended
	}
	if c.sql != nil {
		c.pool.connCache.forget(c.cacheEntry)
		discardConn(c.sql.Conn)
	}
}

// CloseAfterPanic closes a connection on which the client has panicked. database/sql may still hold a lock of it, for which
// Close would wait for ever.
func CloseAfterPanic(conn *sql.Conn) {
	closeDriverConn(conn)
	go discardConn(conn)
}

// closeDriverConn closes the connection of the Go driver, and leaves conn open.
func closeDriverConn(conn *sql.Conn) {
	withDriverConn(conn, func(inner any) error {
		if closer, ok := inner.(io.Closer); ok {
			_ = closer.Close()
		}
		return nil
	})
}

// discardConn closes a connection, so that the pool does not use it again.
func discardConn(conn *sql.Conn) {
	withDriverConn(conn, func(any) error { return sqldriver.ErrBadConn })
}

// withDriverConn calls f like conn.Raw, unless conn is closed.
//
// database/sql rolls a cancelled transaction back in its own goroutine, for which nobody can wait, and may then discard the
// connection. If it does so just after Raw has found conn open, Raw dereferences a nil pointer before it calls f. That panic means
// only that conn is closed. A panic of the client comes later, and is passed on.
func withDriverConn(conn *sql.Conn, f func(driverConn any) error) {
	wasOpen := false
	defer func() {
		if !wasOpen {
			_ = recover()
		}
	}()
	_ = conn.Raw(func(driverConn any) error {
		wasOpen = true
		return f(driverConn)
	})
}
