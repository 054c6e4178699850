package idemmongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
)

// turnWait limits the wait for other calls in the transaction, one of which may be waiting for this call.
const turnWait = 10 * time.Second

var (
	errNoTurn      = fmt.Errorf("%w: another call runs in the transaction: give a nested call the context of its own caller", driver.ErrBusy)
	errOver        = fmt.Errorf("%w: the transaction of the context has ended: wait for all calls before you end it", driver.ErrInvalid)
	errPanicked    = errors.New("the function has panicked")
	errNoSavepoint = errors.New("a call that has joined the transaction has failed, and MongoDB cannot undo that call alone: return its error")
)

// join runs fn in the transaction of outer. If the call fails, so does the transaction.
func (q request) join(ctx context.Context, outer *txContext, p *driver.ClaimParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	err = q.inTurn(ctx, outer, func() (err error) {
		res, err = q.runJoined(ctx, outer, p, fn)
		return err
	})
	return res, err
}

// inTurn calls f while no other call runs in the transaction of outer. If f fails, so does the transaction.
func (q request) inTurn(ctx context.Context, outer *txContext, f func() error) (err error) {
	waiting, cancel := context.WithTimeoutCause(ctx, turnWait, errNoTurn)
	defer cancel()
	leave, err := outer.takeTurn(waiting)
	if err != nil {
		return failed(ctx, "join", err)
	}
	defer leave()

	outer.MarkUsed()
	if !outer.isOpen() {
		return failed(ctx, "join", errOver)
	}
	if err := outer.tx.withFailure(nil); err != nil {
		return failed(ctx, "join", err)
	}

	err = errPanicked
	defer func() {
		if err != nil {
			err = q.spoil(ctx, outer.tx, err)
		}
	}()
	return f()
}

func (q request) runJoined(
	ctx context.Context, outer *txContext, p *driver.ClaimParams, fn driver.TransactFunc,
) (res driver.TransactResult, err error) {
	tx := outer.tx
	claim, _, err := q.claim(mongo.NewSessionContext(ctx, tx.session), p)
	if err != nil {
		return res, failed(ctx, "claim", explain(err))
	}
	claim.Joined = true
	res.Claim = withoutOwnClaim(claim)
	if res.Claim.Decision != driver.DecisionClaimed {
		return res, nil
	}

	res.Complete, err = q.callAndComplete(q.newTxContext(ctx, tx, outer.depth+1), claim, p, fn)
	return res, err
}

// spoil makes sure that the transaction is not committed, after a joined call has failed with cause. It returns the
// error for that call.
func (q request) spoil(ctx context.Context, tx *transaction, cause error) error {
	first := tx.failure.CompareAndSwap(nil, &cause)
	if !first || tx.own || !tx.session.TransactionRunning() {
		return cause
	}
	if err := q.abort(ctx, tx, cause); err != nil {
		// If the application commits, the claim has no outcome, and the key becomes uncertain.
		return errors.Join(cause, failed(ctx, "abort", err))
	}
	return cause
}

// withFailure returns the error for a function that has returned err, in view of the calls that have joined the
// transaction.
func (tx *transaction) withFailure(err error) error {
	joined := tx.failure.Load()
	switch {
	case joined == nil:
		return err
	case err == nil:
		return fmt.Errorf("%w: %w", errNoSavepoint, *joined)
	case errors.Is(*joined, driver.ErrConflict) && !errors.Is(err, driver.ErrConflict):
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	}
	return err
}
