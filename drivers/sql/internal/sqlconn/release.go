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
func (c *Conn) Discard() { c.unfit.Store(true) }

// Discarded reports whether Release will close the connection.
func (c *Conn) Discarded() bool { return c.unfit.Load() }

// closeTime is how long a client may take to close a connection. After that, its slot is free without it.
const closeTime = 250 * time.Millisecond

// hangUp gives up the connection. Its request returns cause. Only pgx then asks the server to stop the statement.
func (c *Conn) hangUp(cause error) {
	c.giveUp(cause, func() {
		if socket := c.socket(); socket != nil {
			go socket.Close()
		} else {
			c.cancel()
		}
	})
}

// interrupt gives up the connection, and asks the server to stop its statement.
func (c *Conn) interrupt() {
	c.giveUp(errAbandoned, func() {
		c.cancel()
		if socket := c.socket(); socket != nil { // lib/pq sends no cancel request once its socket is closed
			time.AfterFunc(wait.Silence/2, func() { _ = socket.Close() })
		}
	})
}

func (c *Conn) giveUp(cause error, end func()) {
	c.hangOnce.Do(func() {
		c.Discard()
		c.cause = cause
		close(c.hungUp)
		time.AfterFunc(closeTime, c.freeSlot)
		end()
	})
}

// freeSlot lets the next request into the pool, unless that has happened.
func (c *Conn) freeSlot() {
	if c.hasSlot.Swap(false) {
		c.pool.queue.leave()
	}
}

// socket returns what closes the connection while a request is waiting on it, or nil if only the end of a context does that.
func (c *Conn) socket() io.Closer {
	if b := c.ready.Load(); b != nil && b.known != nil {
		return b.known.socket
	}
	return nil
}

// Release gives the connection back to the pool, or closes it. It does not wait for an abandoned request.
func (c *Conn) Release() {
	if r := c.abandoned; r != nil {
		go c.closeAfter(r)
		return
	}
	if c.readOnly {
		c.pool.leaveReadOnly(context.WithoutCancel(c.ctx))
	}
	c.close()
}

// StuckRemedy says how to free a connection that its client does not give up.
const StuckRemedy = "Set readTimeout in the DSN of MySQL, or connect_timeout in that of PostgreSQL."

// closeAfter closes the connection when its abandoned request has returned.
func (c *Conn) closeAfter(r *request) {
	select {
	case <-r.done:
	case <-c.hungUp:
		c.pool.awaitClient(r.done)
	}

	if r.err != nil || !r.kind.connects() && r.kind != alone { // the state of the session is not known
		c.Discard()
	}
	if r.panicked != nil && c.sql != nil { // database/sql may still hold a lock of the connection
		c.Discard()
		c.freeSlot()
		closeInner(c.sql.Conn)
	}
	c.close()
}

// awaitClient waits until the client has returned from a request whose connection was given up.
func (p *Pool) awaitClient(returned <-chan struct{}) {
	if p.watchdog != nil && !wait.For(context.Background(), returned, wait.Silence) {
		p.stuck.Add(1)
		defer p.stuck.Add(-1)
		p.config.Log.Logger().Warn("idemsql: the Go driver has not closed a connection that went silent, and the pool still counts it. " +
			StuckRemedy)
	}
	<-returned
}

func (c *Conn) close() {
	defer c.freeSlot()
	defer c.cancel()

	if c.Discarded() {
		c.closeUnfit()
	}
	switch {
	case c.sql != nil:
		_ = c.sql.Close()
	case c.lent.Release != nil:
		c.lent.Release()
	}
}

// closeUnfit closes the connection without waiting for the server.
func (c *Conn) closeUnfit() {
	if c.lent.Detach != nil {
		c.lent.Detach()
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
		c.pool.known.forget(c.known)
		discard(c.sql.Conn)
	}
}

// CloseAfterPanic closes a connection on which the client has panicked. database/sql may still hold a lock of it, for which
// Close would wait for ever.
func CloseAfterPanic(conn *sql.Conn) {
	closeInner(conn)
	go discard(conn)
}

// closeInner closes the connection of the Go driver, and leaves conn open.
func closeInner(conn *sql.Conn) {
	_ = conn.Raw(func(inner any) error {
		if closer, ok := inner.(io.Closer); ok {
			_ = closer.Close()
		}
		return nil
	})
}

// discard closes a connection, so that the pool does not use it again.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
}
