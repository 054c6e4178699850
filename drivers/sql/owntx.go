package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

const (
	// stopWait is how long it may take to make a connection ready for its next user.
	stopWait = 5 * time.Second
	// idleLimit is how long a transaction on PostgreSQL may wait for the next statement, in ms. Then the server ends it.
	idleLimit = "900000"
	// finishWait is the minimum time limit for completing and committing on SQLite.
	finishWait = 5 * time.Second
)

// ownTx is a transaction that the store has begun.
type ownTx struct {
	*Store

	on    *pool
	conn  *conn
	tx    NativeTx
	guard commitGuard // nil unless the dialect has one
	ended bool

	claimedIn []byte // the schema of the table that has the claim; nil: unknown

	mark   int64 // see leftover.go; 0: the transaction has none
	unsure bool  // the transaction may still be open on the server
}

// beginTx begins a transaction. ctx limits how long that may wait. Its end does not roll the transaction back.
func (s *Store) beginTx(ctx context.Context, p *pool) (*ownTx, error) {
	c, err := s.connForTx(ctx, p)
	if err != nil {
		return nil, err
	}
	o := &ownTx{Store: s, on: p, conn: c}
	begun := false
	defer func() {
		if !begun {
			o.end()
		}
	}()

	if err := o.begin(ctx); err != nil {
		return nil, err
	}
	begun = true
	return o, nil
}

// connForTx returns the connection for a transaction. A native pool that lends none chooses it in Begin.
func (s *Store) connForTx(ctx context.Context, p *pool) (*conn, error) {
	if s.config.native == nil {
		return p.conns.borrow(ctx)
	}
	if _, ok := s.config.native.(lender); ok {
		return s.conns.borrow(ctx)
	}
	return s.conns.takeTurn(ctx, forCalls)
}

func (o *ownTx) begin(ctx context.Context) error {
	c := o.conn
	if !c.from.remote() { // BEGIN waits for the lock of the file, with the context of the transaction
		defer context.AfterFunc(ctx, c.cancel)()
	}
	if o.dialect.guard != nil {
		guard := o.dialect.guard()
		o.guard = guard
		err := c.do(ctx, inSession, func(ctx context.Context) error {
			return errors.Join(o.catchUp.start(ctx, c.sql.Conn), guard.start(ctx, c.sql))
		})
		if err != nil {
			c.discard()
			return err
		}
	}

	if err := c.begin(ctx, o.config.txOptions); err != nil {
		return err
	}
	o.tx = c.tx
	if o.guard != nil {
		if err := o.guard.begun(c.ctx, o.tx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (o *ownTx) session() session {
	return session{Store: o.Store, on: o.on, tx: o.tx, conn: o.conn, claimedIn: &o.claimedIn}
}

// armGuard is called before a function gets the transaction.
func (o *ownTx) armGuard(ctx context.Context) error {
	guard, tx := o.guard, o.tx
	if guard == nil {
		return nil
	}
	return o.conn.do(ctx, inSession, func(ctx context.Context) error { return guard.arm(ctx, tx) })
}

// finishing returns the context for completing and committing, which go on after the caller's context has ended. On a
// server, the connection has its own limits.
func (o *ownTx) finishing(lease time.Duration) (ctx context.Context, stop func()) {
	if o.conn.from.remote() {
		return context.WithoutCancel(o.conn.ctx), func() {}
	}
	limit := time.AfterFunc(max(lease, finishWait), o.conn.cancel)
	return o.conn.ctx, func() { limit.Stop() }
}

// watchFunction notices if a statement of the function goes on waiting after ctx has ended, as lib/pq does on a dead
// connection. Call stop when the function has returned.
func (o *ownTx) watchFunction(ctx context.Context) (stop func() bool) {
	c := o.conn
	if c.socket() == nil {
		return func() bool { return false }
	}
	return context.AfterFunc(ctx, func() {
		c.start(inSession, c.limit, func(context.Context) error {
			return c.sql.Raw(func(any) error { return nil }) // waits for the statement that is running
		})
	})
}

// commit commits the transaction.
func (o *ownTx) commit(ctx context.Context) error {
	if o.guard != nil {
		o.guard.allow()
	}
	return o.afterCommit(o.conn.do(ctx, committing, o.tx.Commit))
}

// afterCommit is called with the result of a COMMIT, and returns it. If MySQL refuses the COMMIT, the transaction stays open,
// and the next BEGIN on the connection would commit it. So after an error, the connection is closed.
func (o *ownTx) afterCommit(err error) error {
	o.tx = nil
	if err != nil {
		o.unsure = !o.refusedCommit(err)
		if o.unsure || o.guard != nil {
			o.conn.discard()
		}
	}
	return err
}

// rollback rolls back the transaction, unless the store has ended it. It returns [sql.ErrTxDone] if the function has.
func (o *ownTx) rollback() error {
	tx := o.tx
	if tx == nil {
		return nil
	}
	o.tx = nil

	ctx, cancel := context.WithTimeout(context.Background(), stopWait)
	defer cancel()
	err := o.conn.do(ctx, inSession, tx.Rollback)
	if err != nil && !errors.Is(err, sql.ErrTxDone) && o.conn.from.remote() {
		o.unsure = true
		o.conn.discard()
	}
	return err
}

// end rolls back what is not committed, and returns the connection to the pool. A connection
// that may not be ready for its next user is closed.
func (o *ownTx) end() {
	if o.ended {
		return
	}
	o.ended = true
	c := o.conn
	if c.ctx.Err() != nil {
		c.discard() // database/sql rolls back in the background, perhaps after guard.stop
	}
	_ = o.rollback()
	if o.guard != nil && !c.unfit.Load() && o.stopGuard() != nil {
		o.unsure = true // MySQL's locks last as long as the session
		c.discard()
	}
	silent := errors.Is(c.usable(), errSilent)
	c.release()

	if o.mark == 0 || !o.unsure && o.guard == nil || !c.unfit.Load() {
		return
	}
	ended := o.endLeftover(c.ctx, o.on, o.mark)
	if silent { // the server can be reached, and the next try needs the key
		wait.For(context.Background(), ended, leftoverWait)
	}
}

// stopGuard makes the connection ready for its next user.
func (o *ownTx) stopGuard() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopWait)
	defer cancel()

	c, guard := o.conn, o.guard
	return c.do(ctx, inSession, func(ctx context.Context) error {
		if err := guard.stop(ctx, c.sql); err != nil {
			return err
		}
		o.catchUp.stop(ctx, c.sql.Conn)
		return nil
	})
}
