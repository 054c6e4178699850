package idemsql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"time"

	"github.com/jmoiron/sqlx"
)

const (
	// stopWait is how long it may take to make a connection ready for its next user.
	stopWait = 5 * time.Second
	// idleLimit is how long a transaction on PostgreSQL may wait for the next statement, in ms. Then the server ends it.
	idleLimit = "900000"
	// finishWait is the minimum time limit for completing and committing.
	finishWait = 5 * time.Second
)

// ownTx is a transaction that the store has begun.
type ownTx struct {
	*Store

	on     *pool
	ctx    context.Context //nolint:containedctx // the transaction ends with it
	cancel context.CancelFunc
	tx     NativeTx
	ended  bool

	// These are only set if the dialect has a commitGuard.
	conn   *sqlx.Conn
	guard  commitGuard
	unsure bool // a transaction may still be open on conn
}

// beginTx begins a transaction. ctx limits how long that may wait.
func (s *Store) beginTx(ctx context.Context, p *pool) (*ownTx, error) {
	o := &ownTx{Store: s, on: p}
	// database/sql rolls a transaction back when its context ends. The caller's context must not cause a rollback while
	// the function runs, so it applies only until the transaction has begun.
	o.ctx, o.cancel = context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, o.cancel)
	if err := o.begin(); err != nil {
		stop()
		o.end()
		return nil, err
	}
	if !stop() {
		o.end()
		return nil, ctx.Err()
	}
	return o, nil
}

func (o *ownTx) begin() (err error) {
	if o.config.native != nil {
		o.tx, err = o.config.native.Begin(o.ctx, o.config.txOptions)
		return err
	}
	if o.dialect.guard == nil {
		return o.beginWith(o.on.db.BeginTxx)
	}
	if o.conn, err = o.on.db.Connx(o.ctx); err != nil {
		return err
	}
	o.guard = o.dialect.guard()
	if err = errors.Join(o.catchUp.start(o.ctx, o.conn.Conn), o.guard.start(o.ctx, o.conn)); err != nil {
		o.unsure = true
		return err
	}
	if err := o.beginWith(o.conn.BeginTxx); err != nil {
		return err
	}
	return o.guard.begun(o.ctx, o.tx)
}

func (o *ownTx) beginWith(begin func(context.Context, *sql.TxOptions) (*sqlx.Tx, error)) error {
	tx, err := begin(o.ctx, o.config.txOptions)
	if err == nil {
		o.tx = standardTx{tx}
	}
	return err
}

func (o *ownTx) session() session {
	return session{Store: o.Store, on: o.on, tx: o.tx}
}

// limitFinish limits the time for completing and committing. The Go driver of MySQL ignores the limit during a COMMIT.
func (o *ownTx) limitFinish(lease time.Duration) (stop func() bool) {
	return time.AfterFunc(max(lease, finishWait), o.cancel).Stop
}

// commit commits the transaction. If MySQL refuses the COMMIT, the transaction stays open, and the next BEGIN on the
// connection would commit it. So after an error, commit sets o.unsure, which makes [ownTx.end] close the connection.
func (o *ownTx) commit() error {
	if o.guard != nil {
		o.guard.allow()
	}
	err := o.tx.Commit(o.ctx)
	o.tx = nil
	o.unsure = err != nil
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
	return tx.Rollback(ctx)
}

// end rolls back what is not committed, and returns the connection to the pool. A connection
// that may not be ready for its next user is closed.
func (o *ownTx) end() {
	if o.ended {
		return
	}
	o.ended = true
	if o.ctx.Err() != nil {
		o.unsure = true // database/sql rolls back in the background, perhaps after guard.stop
	}
	_ = o.rollback()
	o.cancel()
	if o.conn == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopWait)
	defer cancel()
	if o.unsure || o.guard.stop(ctx, o.conn) != nil {
		_ = o.conn.Raw(func(any) error { return sqldriver.ErrBadConn }) // makes database/sql discard the connection
	}
	o.catchUp.stop(ctx, o.conn.Conn)
	_ = o.conn.Close()
}
