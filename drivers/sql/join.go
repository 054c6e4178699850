package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/failure"
)

// joinable returns the innermost transaction in ctx that was begun on this store's pool, or nil. The search stops at an
// ExactlyOnce function whose store uses another pool. The transaction of that function is committed separately, so its
// calls must not be rolled back with an outer transaction.
func (s *Store) joinable(ctx context.Context) *transaction {
	for t := transactionIn(ctx, driver.TransactionKey{}); t != nil; t = transactionIn(t.Context, driver.TransactionKey{}) {
		if t.pool == s.origin() {
			return t
		}
		if t.inRun {
			break
		}
	}
	return nil
}

// JoinedBy tells the engine whether the calls of d join the transaction.
func (t *transaction) JoinedBy(d driver.Driver) bool {
	store, ok := d.(interface{ origin() origin })
	return ok && store.origin() == t.pool
}

// refuseNested returns an error if the call would wait for a transaction in its own context.
func (s *Store) refuseNested(ctx context.Context) error {
	if !s.dialect.SingleWriter {
		return nil
	}
	for t := transactionIn(ctx, openKey{}); t != nil; t = transactionIn(t.Context, openKey{}) {
		if t.pool == s.origin() {
			return fmt.Errorf("idemsql: %s allows one writer at a time: %w", s.dialect.Title, driver.ErrNested)
		}
	}
	return nil
}

// join runs fn in a savepoint of an open transaction.
func (s *Store) join(ctx context.Context, t *transaction, p *driver.ClaimParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if err := t.lock(ctx); err != nil {
		return driver.TransactResult{}, s.failed("join", err)
	}
	defer t.unlock()
	t.joined.Store(true)
	in, a := s.inside(t), s.lockingArgs(p)
	if !s.dialect.LockEndsWithTx && !t.guarded {
		a[param.Lock] = nil // nobody would release the lock
	}
	// Read first, because a claim would lock the key until the transaction ends, even if there is an outcome to replay.
	in, res, err := in.locate(ctx, p, a)
	if err != nil {
		return driver.TransactResult{}, s.failed("join", s.conflict(err))
	}
	if res.Decision != 0 && res.Decision != driver.DecisionClaimed {
		res.Joined = true
		return driver.TransactResult{Claim: res}, nil
	}
	return in.savepoint(ctx, t, p, a, fn)
}

func (s executor) savepoint(
	ctx context.Context, t *transaction, p *driver.ClaimParams, a *row.Args, fn driver.TransactFunc,
) (res driver.TransactResult, err error) {
	// Savepoints are numbered, because on some databases a savepoint ends an earlier one with the same name.
	name := "idem_" + strconv.Itoa(t.depth)
	if _, err := s.tx.Exec(ctx, "SAVEPOINT "+name); err != nil {
		return res, s.failed("join", s.conflict(err))
	}
	detached := context.WithoutCancel(ctx)
	inner := &transaction{tx: t.tx, pool: t.pool, on: t.on, depth: t.depth + 1, inRun: true, guarded: t.guarded, busy: make(chan struct{}, 1)}
	inner.begunBy = t.begunBy
	inner.used.Store(t.used.Load() || t.marked.Load()) // fn may have got the transaction from its caller
	defer inner.ended.Store(true)
	var ran, closed, kept bool
	defer func() {
		if kept {
			return
		}
		if !ran {
			_ = s.rollbackTo(detached, name)
			return
		}
		if !closed {
			_ = inner.close()
		}
		err = s.undo(detached, inner, name, p, err)
	}()
	s.claimedIn = new(claimSite)
	if res.Claim, err = s.claim(ctx, p, a, nil); err != nil {
		return driver.TransactResult{}, s.failed("join", s.conflict(err))
	}
	res.Claim.Joined = true
	if res.Claim.Decision == driver.DecisionClaimed {
		if err := s.sweepJoined(ctx); err != nil {
			return driver.TransactResult{}, s.failed("join", s.conflict(err))
		}
		ran = true
		c, err := fn(inner.into(driver.HideTransactions(ctx)), res.Claim)
		if err != nil {
			return res, s.conflict(err)
		}
		closed = true
		if err := inner.close(); err != nil {
			return res, s.failed("complete", err)
		}
		if res.Complete, err = s.finish(detached, p, &c); err != nil {
			return res, s.failed("complete", err)
		}
	}
	if _, err := s.tx.Exec(detached, "RELEASE SAVEPOINT "+name); err != nil {
		return res, s.failed("join", err)
	}
	kept = true
	return res, nil
}

// rollbackTo undoes and ends a savepoint. After an error, the whole transaction is broken, so its commit will fail.
func (s executor) rollbackTo(ctx context.Context, name string) error {
	if _, err := s.tx.Exec(ctx, "ROLLBACK TO SAVEPOINT "+name); err != nil {
		return err
	}
	_, err := s.tx.Exec(ctx, "RELEASE SAVEPOINT "+name)
	return err
}

// undo rolls back the savepoint of a function that ran in t, and has failed with cause or panicked. If that is too late
// for some of its writes, undo blocks the key. It returns the error for the call.
func (s executor) undo(ctx context.Context, t *transaction, name string, p *driver.ClaimParams, cause error) error {
	wentOn := s.wentOn(ctx, t, cause) // ask first, because the rollback is a statement too

	switch err := s.rollbackTo(ctx, name); {
	case errors.Is(err, sql.ErrTxDone):
		return s.blockIfCommitted(ctx, p, cause)
	case err != nil && wentOn:
		return s.blockEscaped(ctx, p, cause)
	}
	return cause
}

// conflict adds [driver.ErrConflict] to an error after which the transaction can be repeated.
func (s *Store) conflict(err error) error {
	if s.is(err, failure.Refused) {
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	}
	return err
}

// executorIn returns an executor in the transaction that ctx carries, if this store can join it, and otherwise an executor
// on the pool.
func (s *Store) executorIn(ctx context.Context) executor {
	if t := s.joinable(ctx); t != nil {
		return s.inside(t)
	}
	return executor{Store: s}
}

// inside returns an executor for the statements of this store in the transaction. Another store may have begun the
// transaction on a second pool that this store does not use. In that case, the executor uses no prepared statements.
func (s *Store) inside(t *transaction) executor {
	on := &pool{}
	for _, p := range []*pool{&s.pool, s.second} {
		if p == t.on || p.db.DB == t.on.db.DB {
			on = p
		}
	}
	return executor{Store: s, on: on, tx: t.tx}
}
