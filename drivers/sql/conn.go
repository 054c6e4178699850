package idemsql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/wait"
)

// conn is a connection that the store has borrowed from a pool. One goroutine uses it at a time, but any may hang up.
//
// The client never gets the context of the caller. When that ends, lib/pq and pgx send a cancel request, which makes
// PostgreSQL show a commit that no standby has. The caller only abandons the request, and a check decides what happens
// to the connection; see silence.go.
type conn struct {
	borrowed

	from   *connections
	ctx    context.Context //nolint:containedctx // the context of the client, with the values of the caller
	cancel context.CancelFunc
	limit  time.Duration // how long a request may be silent

	sending time.Duration // what the next requests may take beyond limit, because they are large

	tx          NativeTx // the transaction that has begun on it, if any
	abandoned   *pending // a request that the caller no longer waits for; the connection takes no other one
	unsuspected bool     // silence starts no check
	readOnly    bool
	unfit       atomic.Bool // it must not be used again

	hungUp   chan struct{} // closed by hangUp
	cause    error         // why; set before hungUp is closed
	hangOnce sync.Once
	hasTurn  atomic.Bool
	ready    atomic.Pointer[borrowed] // for other goroutines
}

// borrowed is what a pool has lent: a connection of database/sql, or one of a [lender].
type borrowed struct {
	sql   *sqlx.Conn
	known *knownConn // nil: nothing is kept about the connection

	native nativeConn
}

// newConn returns a conn that is not connected yet, and has no turn.
func (cs *connections) newConn(ctx context.Context) *conn {
	c := &conn{from: cs, limit: wait.SilenceIn(ctx), hungUp: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancel(cs.place.Observe(context.WithoutCancel(ctx)))
	return c
}

// endTurn lets the next request into the pool, unless that has happened.
func (c *conn) endTurn() {
	if c.hasTurn.Swap(false) {
		c.from.turns.leave()
	}
}

// connect gets a connection from the pool. Cancelling that does no harm.
func (c *conn) connect(ctx context.Context) error {
	kind := connecting
	if c.from.stats().Idle == 0 {
		kind = opening
	}
	err := c.do(ctx, kind, func(ctx context.Context) (err error) {
		defer c.ready.Store(&c.borrowed)
		switch native := c.from.native.(type) {
		case lender:
			c.native, err = c.from.lend(ctx, native)
		case nativeStatements: // the pool chooses a connection for each statement
		default:
			c.sql, err = c.from.db.Connx(ctx)
			if err == nil && c.from.remote() && !c.from.config.pgx {
				c.known = c.from.known.of(c.sql.Conn, c.from.db.DB)
			}
		}
		return err
	})
	if c.abandoned != nil {
		c.cancel()
	}
	return err
}

// do calls f, which sends one request with the context that it gets. If ctx ends or the connection is given up first,
// do returns while f is still running.
func (c *conn) do(ctx context.Context, kind requestKind, f func(context.Context) error) error {
	if !c.from.remote() {
		return f(c.from.place.Observe(ctx))
	}
	if err := cmp.Or(ctx.Err(), c.usable()); err != nil {
		return err
	}

	r := c.start(kind, c.limit+c.sending, f)
	select {
	case <-r.done:
		return c.result(r)
	case <-c.hungUp:
		c.abandoned = r
		return c.cause
	case <-r.tooLong:
		c.abandoned = r
		return errTooLong
	case <-ctx.Done():
		c.abandoned = r
		r.abandon()
		return ctx.Err()
	}
}

var errAbandoned = errors.New("an earlier request on the connection has got no answer")

// usable returns an error if the connection takes no further request.
func (c *conn) usable() error {
	select {
	case <-c.hungUp:
		return c.cause
	default:
	}
	if c.abandoned != nil {
		return errAbandoned
	}
	return nil
}

// result returns the result of a request that has returned. A panic, for example of a tracer, continues in the caller.
func (c *conn) result(r *pending) error {
	if r.panicked != nil {
		c.abandoned = r
		panic(r.panicked)
	}
	if err := c.usable(); err != nil {
		return err // PostgreSQL reports a cancelled wait for a standby as a success
	}
	if r.err == nil {
		return nil
	}

	state, _ := failure.State(r.err)
	if failure.ReadOnly(r.err) || r.kind == beginning && state == "0A000" { // a standby does not support BEGIN READ WRITE
		c.readOnly = true
		c.discard()
		return readOnlyError{r.err}
	}
	return r.err
}

// readOnlyError is the refusal of a server that only reads.
type readOnlyError struct{ error }

func (e readOnlyError) Unwrap() error { return e.error }

// begin begins a transaction, which lasts until it is ended or the connection is given up.
func (c *conn) begin(ctx context.Context, options *sql.TxOptions) error {
	return c.do(ctx, beginning, func(context.Context) (err error) {
		switch {
		case c.native.NativePool != nil:
			c.tx, err = c.native.Begin(c.ctx, options)
		case c.sql == nil:
			c.tx, err = c.from.native.Begin(c.ctx, options)
		default:
			var tx *sqlx.Tx
			if tx, err = c.sql.BeginTxx(c.ctx, options); err == nil {
				c.tx = standardTx{tx}
			}
		}
		return err
	})
}

// discard makes release close the connection.
func (c *conn) discard() { c.unfit.Store(true) }

// closeTime is how long a client may take to close a connection. After that, the turn ends without it.
const closeTime = 250 * time.Millisecond

// hangUp gives up the connection. Its request returns cause. If interrupt is true, the server is asked to stop the
// statement. pgx does that in any case.
func (c *conn) hangUp(cause error, interrupt bool) {
	c.hangOnce.Do(func() {
		c.discard()
		c.cause = cause
		close(c.hungUp)
		time.AfterFunc(closeTime, c.endTurn)

		socket := c.socket()
		if socket == nil || interrupt {
			c.cancel()
		}
		if socket != nil {
			go socket.Close()
		}
	})
}

// socket returns what closes the connection while a request is waiting on it, or nil if the end of a context does that.
func (c *conn) socket() io.Closer {
	if b := c.ready.Load(); b != nil && b.known != nil {
		return b.known.socket
	}
	return nil
}

// release gives the connection back to the pool, or closes it. It does not wait for an abandoned request.
func (c *conn) release() {
	if r := c.abandoned; r != nil {
		go c.closeAfter(r)
		return
	}
	if c.readOnly {
		c.from.leaveReadOnly(context.WithoutCancel(c.ctx))
	}
	c.close()
}

// stuckRemedy says how to free a connection that its client does not give up.
const stuckRemedy = "Set readTimeout in the DSN of MySQL, or connect_timeout in that of PostgreSQL."

func warnOfStuck() {
	slog.Warn("idemsql: the Go driver has not closed a connection that went silent, and the pool still counts it. " + stuckRemedy)
}

// closeAfter closes the connection when its abandoned request has returned.
func (c *conn) closeAfter(r *pending) {
	select {
	case <-r.done:
	case <-c.hungUp:
		c.from.stuck.Add(1)
		warning := time.AfterFunc(wait.Silence, warnOfStuck)
		<-r.done
		warning.Stop()
		c.from.stuck.Add(-1)
	}

	if r.err != nil || !r.kind.connects() && r.kind != alone { // the state of the session is not known
		c.discard()
	}
	if r.panicked != nil && c.sql != nil { // database/sql may still hold a lock of the connection
		c.discard()
		c.endTurn()
		closeInner(c.sql.Conn)
	}
	c.close()
}

func (c *conn) close() {
	defer c.endTurn()
	defer c.cancel()

	if c.unfit.Load() {
		c.closeUnfit()
	}
	switch {
	case c.sql != nil:
		_ = c.sql.Close()
	case c.native.release != nil:
		c.native.release()
	}
}

// closeUnfit closes the connection without waiting for the server.
func (c *conn) closeUnfit() {
	if c.native.detach != nil {
		c.native.detach()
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
		c.from.known.forget(c.known)
		discard(c.sql.Conn)
	}
}
