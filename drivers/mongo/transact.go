package idemmongo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/record"
)

const commitTimeout = 30 * time.Second // longer than an election

var transactionOptions = options.Transaction().
	SetReadPreference(readpref.Primary()).
	SetReadConcern(readconcern.Snapshot()).
	SetWriteConcern(writeconcern.Majority())

// Transact implements [driver.Transactor]. A replay is a single read. A first call goes on to claim
// the key in a transaction, call fn, complete the record, and commit, for a total of four round
// trips plus fn's own. Once fn succeeds, Transact commits even if ctx is done.
func (s *Store) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if err := p.Claim.Validate(); err != nil {
		return driver.TransactResult{}, err
	}
	q, err := s.newQueryRunner(ctx)
	if err != nil {
		return driver.TransactResult{}, wrapError(ctx, "transact", err)
	}
	if outer, ok := ctx.Value(driver.TransactionKey{}).(*txContext); ok && outer.tx.session.Client() == s.client() {
		return q.joinTransaction(ctx, outer, &p.Claim, fn)
	}

	ctx = withoutSession(ctx)
	for try := 1; ; try++ {
		tx, claim, err := q.replayOrBegin(ctx, &p.Claim)
		if tx != nil {
			res, err := q.runAndCommit(ctx, tx, claim, &p.Claim, fn)
			if err == nil && p.Claim.Tombstone > 0 {
				q.sweepOutcomes(ctx)
			}
			return res, err
		}
		if err == nil {
			return driver.TransactResult{Claim: uncertainIfClaimCommitted(claim)}, nil
		}
		if !hasLabel(err, labelTransient) && !isInterruption(err) || !waitBeforeRetry(ctx, try) {
			return driver.TransactResult{}, wrapError(ctx, "transact", classifyTxError(err))
		}
	}
}

// uncertainIfClaimCommitted turns DecisionClaimed into DecisionUncertain if one of the call's
// earlier transactions committed its claim without an outcome. Part of the effect was committed
// too, so the function must not run again.
func uncertainIfClaimCommitted(claim driver.ClaimResult) driver.ClaimResult {
	if claim.Decision == driver.DecisionClaimed && claim.Own {
		claim.Decision = driver.DecisionUncertain
	}
	return claim
}

// replayOrBegin claims the key and, if the claim is granted, returns the open transaction that
// holds it. Otherwise it returns only the claim's result.
func (q queryRunner) replayOrBegin(ctx context.Context, p *driver.ClaimParams) (*transaction, driver.ClaimResult, error) {
	e, err := q.readSnapshot(ctx, q.records, p.Key)
	if err != nil {
		return nil, driver.ClaimResult{}, err
	}
	if claimed, err := record.Claim(e.Record, p, e.clock); !claimed.Changed {
		return nil, claimed.Answer, err
	}

	session, err := q.client().StartSession()
	if err != nil {
		return nil, driver.ClaimResult{}, err
	}
	tx := &transaction{session: session, ownedByStore: true}
	claim, err := q.beginWithClaim(ctx, tx, p)
	if err == nil && claim.Decision == driver.DecisionClaimed && !claim.Own {
		return tx, claim, nil
	}

	// Commit even though the function won't run. The claim may have read a write that hasn't
	// reached a majority yet, and the commit waits until it does.
	if err == nil {
		tx.committing = true
		err = session.CommitTransaction(ctx)
	}
	q.endTransaction(ctx, tx, err)
	if hasCode(err, codeWriteConflict) || mongo.IsDuplicateKeyError(err) {
		return nil, driver.ClaimResult{Decision: driver.DecisionInFlight}, nil
	}
	return nil, claim, err
}

func (q queryRunner) beginWithClaim(ctx context.Context, tx *transaction, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if err := tx.session.StartTransaction(transactionOptions); err != nil {
		return driver.ClaimResult{}, err
	}
	claim, _, err := q.claim(mongo.NewSessionContext(ctx, tx.session), p)
	return claim, err
}

// runAndCommit calls fn, stores the outcome, and commits. It ends the transaction whether it
// returns or panics.
func (q queryRunner) runAndCommit(
	ctx context.Context, tx *transaction, claim driver.ClaimResult, p *driver.ClaimParams, fn driver.TransactFunc,
) (res driver.TransactResult, err error) {
	defer func() { q.endTransaction(ctx, tx, err) }()
	res.Claim = claim

	completed, err := q.callAndComplete(q.newTxContext(ctx, tx, 1), claim, p, fn)
	if err != nil {
		return res, err
	}

	committing, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	if err := tx.commit(committing); err != nil {
		return res, wrapError(committing, "commit", err)
	}
	res.Complete = completed
	return res, nil
}

// callAndComplete calls fn, and stores its outcome if the transaction can still be committed.
func (q queryRunner) callAndComplete(
	c *txContext, claim driver.ClaimResult, p *driver.ClaimParams, fn driver.TransactFunc,
) (driver.CompleteResult, error) {
	completion, err := c.runFunction(fn, claim)
	err = c.tx.mergeJoinedFailure(err)

	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.Context), commitTimeout)
	defer cancel()
	if !c.tx.session.TransactionRunning() {
		return driver.CompleteResult{}, q.handleTxEndedByFunction(ctx, p, &completion, err)
	}
	if err != nil {
		return driver.CompleteResult{}, classifyTxError(err)
	}
	return q.completeInTransaction(ctx, c.tx, p, &completion)
}

func (q queryRunner) completeInTransaction(
	ctx context.Context, tx *transaction, p *driver.ClaimParams, c *driver.CompleteParams,
) (driver.CompleteResult, error) {
	if err := cmp.Or(c.Validate(), checkSize(c.Outcome)); err != nil {
		return driver.CompleteResult{}, err
	}
	if c.Key != p.Key || c.Token != p.Token {
		return driver.CompleteResult{}, errs.Wrapf(driver.ErrInvalid, "completion's key and token must match the claim's")
	}

	var res driver.CompleteResult
	err := tx.retryOnDeadConnection(ctx, func(ctx context.Context) (err error) {
		res, err = q.complete(mongo.NewSessionContext(ctx, tx.session), c)
		return err
	})
	if errors.Is(err, driver.ErrLost) { // the function aborted the transaction and started another
		return res, errTxEndedByFunction
	}
	if err != nil {
		return res, wrapError(ctx, "complete", classifyTxError(err))
	}
	return res, nil
}

// commit commits the transaction. A broken connection doesn't end a transaction, so if the result
// is unknown, commit resends the request.
func (tx *transaction) commit(ctx context.Context) error {
	tx.committing = true
	for try := 1; ; try++ {
		err := tx.retryOnDeadConnection(ctx, tx.session.CommitTransaction)
		switch {
		case err == nil:
			return nil
		case hasCode(err, codeNotInTransaction):
			return errs.Wrapf(driver.ErrInvalid, "a cross-shard transaction cannot create collections or indexes (call CreateCollection first): %w", err)
		case hasLabel(err, "UnknownTransactionCommitResult"):
			if waitBeforeRetry(ctx, try) {
				continue
			}
		case hasLabel(err, labelTransient) && !mongo.IsTimeout(err):
			return errs.Wrapf(driver.ErrConflict, "the transaction was not committed: %w", err)
		}
		return errs.Wrapf(driver.ErrUnknown, "the transaction may have been committed: %w", err)
	}
}

var errTxEndedByFunction = errs.Wrapf(driver.ErrInvalid, "the function committed or aborted its own transaction; leave that to idem")

// handleTxEndedByFunction deals with a function that committed or aborted the transaction itself.
// failure is the function's error, if any. If the function committed, this stores its outcome or,
// after a failure, marks the outcome as unknown. See [driver.ErrCommitted].
func (q queryRunner) handleTxEndedByFunction(ctx context.Context, p *driver.ClaimParams, c *driver.CompleteParams, failure error) error {
	if failure != nil {
		c = &driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateUncertain, Retention: driver.RetainForever, Format: p.Format}
	}

	_, err := q.Complete(ctx, *c)
	switch {
	case errors.Is(err, driver.ErrLost):
		return cmp.Or(failure, errTxEndedByFunction)
	case err != nil: // a committed claim becomes uncertain when its lease expires
		return errors.Join(failure, errTxEndedByFunction, err)
	}
	return fmt.Errorf("%w: %w", driver.ErrCommitted, cmp.Or(failure, driver.ErrUnknown))
}
