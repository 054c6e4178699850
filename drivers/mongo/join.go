package idemmongo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
)

// sessionLockTimeout limits the wait for other calls in the transaction, because one of them may be
// waiting for this call.
const sessionLockTimeout = 10 * time.Second

var (
	errSessionBusy = errs.Wrapf(driver.ErrBusy, "timed out because another call is using the transaction; "+
		"give a nested call the context of the function that makes it")
	errTransactionEnded = errs.Wrapf(driver.ErrInvalid, "the context's transaction already ended; "+
		"wait for all calls in a transaction to return before you end it")
	errPanicked         = errors.New("the function panicked")
	errJoinedCallFailed = errors.New("a nested call failed, " +
		"and MongoDB cannot roll back only that call (the outer function must return the nested call's error)")
)

// joinTransaction runs fn in outer's transaction. If the call fails, so does the transaction.
func (q queryRunner) joinTransaction(
	ctx context.Context, outer *txContext, p *driver.ClaimParams, fn driver.TransactFunc,
) (res driver.TransactResult, err error) {
	err = q.withSessionLock(ctx, outer, func() (err error) {
		res, err = q.runJoined(ctx, outer, p, fn)
		return err
	})
	return res, err
}

// withSessionLock calls f while no other call is running in outer's transaction. If f fails, the
// whole transaction fails.
func (q queryRunner) withSessionLock(ctx context.Context, outer *txContext, f func() error) (err error) {
	waiting, cancel := context.WithTimeoutCause(ctx, sessionLockTimeout, errSessionBusy)
	defer cancel()
	leave, err := outer.lockSession(waiting)
	if err != nil {
		return wrapError(ctx, "join", err)
	}
	defer leave()

	outer.MarkUsed()
	if !outer.isOpen() {
		return wrapError(ctx, "join", errTransactionEnded)
	}
	if err := outer.tx.mergeJoinedFailure(nil); err != nil {
		return wrapError(ctx, "join", err)
	}

	err = errPanicked
	defer func() {
		if err != nil {
			err = q.failTransaction(ctx, outer.tx, err)
		}
	}()
	return f()
}

func (q queryRunner) runJoined(
	ctx context.Context, outer *txContext, p *driver.ClaimParams, fn driver.TransactFunc,
) (res driver.TransactResult, err error) {
	tx := outer.tx
	claim, _, err := q.claim(mongo.NewSessionContext(ctx, tx.session), p)
	if err != nil {
		return res, wrapError(ctx, "claim", classifyTxError(err))
	}
	claim.Joined = true
	res.Claim = uncertainIfClaimCommitted(claim)
	if res.Claim.Decision != driver.DecisionClaimed {
		return res, nil
	}

	res.Complete, err = q.callAndComplete(q.newTxContext(ctx, tx, outer.depth+1), claim, p, fn)
	return res, err
}

// failTransaction keeps the transaction from committing after a joined call fails with cause. It
// returns the error for that call.
func (q queryRunner) failTransaction(ctx context.Context, tx *transaction, cause error) error {
	first := tx.joinedFailure.CompareAndSwap(nil, &cause)
	if !first || tx.ownedByStore || !tx.session.TransactionRunning() {
		return cause
	}
	if err := q.abort(ctx, tx, cause); err != nil {
		// If the application commits, the claim has no outcome, and the key becomes uncertain.
		return errors.Join(cause, wrapError(ctx, "abort", err))
	}
	return cause
}

// mergeJoinedFailure combines err, which the function returned, with the first failure among the
// calls that joined the transaction.
func (tx *transaction) mergeJoinedFailure(err error) error {
	joined := tx.joinedFailure.Load()
	switch {
	case joined == nil:
		return err
	case err == nil:
		return fmt.Errorf("%w: %w", errJoinedCallFailed, *joined)
	case errors.Is(*joined, driver.ErrConflict) && !errors.Is(err, driver.ErrConflict):
		return errs.Wrapf(driver.ErrConflict, "transient transaction error in a nested call: %w", err)
	}
	return err
}
