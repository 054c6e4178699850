package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/failure"
)

// Transact implements [driver.Transactor]. It begins a transaction, claims the key, calls fn, completes the record and
// commits. If ctx carries a transaction of this store's pool (see [Store.Join]), Transact uses a savepoint of that
// transaction instead.
//
// Cancelling ctx cancels fn and the steps that precede it. After fn has succeeded, Transact completes the record and
// commits even if ctx has ended.
func (s *Store) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if err := p.Claim.Validate(); err != nil {
		return driver.TransactResult{}, err
	}
	if t := s.joinable(ctx); t != nil {
		return s.join(ctx, t, &p.Claim, fn)
	}
	if err := s.refuseNested(ctx); err != nil {
		return driver.TransactResult{}, err
	}
	r, other, err := s.runs.add(ctx, p.Claim.Key, s.place)
	if err != nil {
		return driver.TransactResult{}, s.failed("transact", err)
	}
	if other != nil {
		return driver.TransactResult{Claim: other.answer(s.dialect.unit)}, nil
	}
	res, err := s.runAlone(ctx, &p.Claim, r, fn)
	if err == nil && res.Claim.Decision == driver.DecisionClaimed {
		s.sweep(ctx)
	}
	if err == nil && res.Claim.Own && res.Claim.Decision == driver.DecisionCompleted {
		if err := s.confirm(ctx, p.Claim.Key, p.Claim.Token); err != nil {
			return driver.TransactResult{}, s.failed("transact", err)
		}
	}
	return res, err
}

// runAlone runs the transaction. Until it returns, r stays in s.runs, so that this Store can
// answer duplicates without asking the database.
func (s *Store) runAlone(ctx context.Context, p *driver.ClaimParams, r *run, fn driver.TransactFunc) (driver.TransactResult, error) {
	defer s.runs.remove(p.Key, r)
	a := s.lockingArgs(p)
	a[pIdle] = idleLimit
	if s.config.readFirst || s.dialect.singleWriter {
		_, res, err := session{Store: s}.lookUp(ctx, p, a)
		if err != nil {
			return driver.TransactResult{}, s.failed("transact", err)
		}
		if res.Decision != 0 && res.Decision != driver.DecisionClaimed {
			return driver.TransactResult{Claim: res}, nil
		}
	}
	return s.transact(ctx, p, a, r, fn)
}

// transact runs the transaction. If the database has one writer at a time, no other call of
// this store writes until transact returns.
func (s *Store) transact(
	ctx context.Context, p *driver.ClaimParams, a *args, r *run, fn driver.TransactFunc,
) (driver.TransactResult, error) {
	if err := s.enter(ctx); err != nil {
		return driver.TransactResult{}, s.failed("transact", err)
	}
	defer s.leave()
	var o *ownTx
	var claim driver.ClaimResult
	err := s.retry(ctx, newPatience(), func() (err error) {
		o, claim, err = s.beginClaimed(ctx, p, a)
		return err
	})
	if err != nil {
		return driver.TransactResult{}, s.failed("transact", err)
	}
	if claim.Decision != driver.DecisionClaimed {
		return driver.TransactResult{Claim: claim}, nil
	}
	r.grant(claim, p)
	return s.run(ctx, o, claim, p, fn)
}

// beginClaimed begins a transaction and claims the key in it. If the claim is not granted, it
// ends the transaction.
func (s *Store) beginClaimed(ctx context.Context, p *driver.ClaimParams, a *args) (*ownTx, driver.ClaimResult, error) {
	waiting, cancel := limitWaitInside(ctx)
	defer cancel()
	on := s.poolFor(ctx)
	if err := s.prepareInside(waiting, on); err != nil {
		return nil, driver.ClaimResult{}, explainWaitInside(waiting, err)
	}
	o, err := s.beginTx(waiting, on)
	if err != nil {
		return nil, driver.ClaimResult{}, explainWaitInside(waiting, err)
	}
	if on.conns.Remote() {
		a[pMark] = o.conn.NewMark()
	}
	claim, err := o.session().claim(ctx, p, a, nil)
	if err == nil && claim.Decision == driver.DecisionClaimed && !claim.Own {
		if err = o.armGuard(ctx); err == nil {
			return o, claim, nil
		}
	}
	o.end()
	if err == nil && claim.Decision == driver.DecisionClaimed {
		claim = s.partlyCommitted(ctx, p, claim)
	}
	return nil, claim, err
}

// partlyCommitted marks the outcome as unknown. It is called if an earlier transaction of the same call committed the
// claim without an outcome. That happens if the function commits its transaction, or sends a statement that does so. A
// part of the effect was committed too, so the function must not run again.
func (s *Store) partlyCommitted(ctx context.Context, p *driver.ClaimParams, claim driver.ClaimResult) driver.ClaimResult {
	_ = s.markUnknown(ctx, p)
	claim.Decision, claim.Owner = driver.DecisionUncertain, p.Owner
	return claim
}

// run calls fn, stores the outcome and commits. The transaction has ended when run returns or panics.
func (s *Store) run(
	ctx context.Context, o *ownTx, claim driver.ClaimResult, p *driver.ClaimParams, fn driver.TransactFunc,
) (driver.TransactResult, error) {
	defer o.end()
	res := driver.TransactResult{Claim: claim}
	t := &transaction{tx: o.tx, pool: s.origin(), on: o.on, inRun: true, guarded: !o.unguarded(), turn: make(chan struct{}, 1)}
	t.begunBy = o
	defer t.ended.Store(true)
	c, err := o.call(ctx, t, claim, p, fn)
	if err != nil {
		return res, err
	}
	if err := t.close(); err != nil {
		return res, s.failed("complete", err)
	}
	finishing, stop := o.finishing(p.Lease)
	defer stop()
	o.conn.Extend(sendTime(c.Outcome))
	in := o.session()
	in.scheduled = t.scheduled.Load()
	if pipe, ok := o.pipelineFor(&c); ok {
		res.Complete, err = o.finishWithCommit(finishing, pipe, in, p, &c)
	} else {
		res.Complete, err = o.finishThenCommit(ctx, finishing, in, p, &c)
	}
	res.Complete.WroteNothing = err == nil && t.wroteNothing(res.Complete.WroteNothing)
	return res, err
}

// finishThenCommit stores the outcome, and then commits. finishing is the result of [ownTx.finishing].
func (o *ownTx) finishThenCommit(
	ctx, finishing context.Context, in session, p *driver.ClaimParams, c *driver.CompleteParams,
) (driver.CompleteResult, error) {
	res, err := in.finish(finishing, p, c)
	if errors.Is(err, sql.ErrTxDone) && o.conn.Context().Err() == nil {
		o.end() // otherwise there may be no connection for what follows
		err = o.endedByFunction(ctx, c)
	}
	if errors.Is(err, errHidden) && o.unguarded() {
		o.end()
		err = session{Store: o.Store}.blockEscaped(ctx, p, err)
	}
	if err != nil {
		return res, o.failed("complete", err)
	}

	if err := o.commit(finishing); err != nil {
		return res, o.failed("commit", o.commitError(err))
	}
	return res, nil
}

// call calls fn. If fn fails or panics, call ends the transaction.
func (o *ownTx) call(
	ctx context.Context, t *transaction, claim driver.ClaimResult, p *driver.ClaimParams, fn driver.TransactFunc,
) (c driver.CompleteParams, err error) {
	succeeded := false
	defer func() {
		if succeeded {
			return
		}
		if o.config.native != nil {
			_ = t.close() // only database/sql allows a rollback during a statement of another goroutine
		}
		switch ended := o.rollback(); {
		case errors.Is(ended, sql.ErrTxDone):
			o.end() // otherwise there may be no connection for what follows
			err = o.blockIfCommitted(ctx, p, err)
		case ended != nil && o.unguarded(): // SQLite refuses a rollback after its own
			o.end()
			err = session{Store: o.Store}.blockEscaped(ctx, p, err)
		}
	}()

	defer o.conn.WatchFunction(ctx)()
	o.holders.enter(o.Store)
	defer o.holders.leave()
	if c, err = fn(t.into(ctx), claim); err != nil {
		return c, o.conflict(withSeenConflict(o.tx, err))
	}
	succeeded = true
	return c, nil
}

// blockIfCommitted is called if a function has ended its transaction, and the call has failed with cause. If the claim
// was committed, a part of the effect may be too. Then blockIfCommitted marks the outcome as unknown, and adds
// [driver.ErrCommitted] to cause.
func (s *Store) blockIfCommitted(ctx context.Context, p *driver.ClaimParams, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWait)
	defer cancel()
	if s.markUnknown(ctx, p) != nil {
		return cause
	}
	return fmt.Errorf("%w: %w", driver.ErrCommitted, cause)
}

// markUnknown marks the outcome of a committed claim as unknown. If it fails, that happens when the lease expires.
func (s *Store) markUnknown(ctx context.Context, p *driver.ClaimParams) error {
	_, err := session{Store: s}.complete(ctx, unknownOutcome(p))
	return err
}

func unknownOutcome(p *driver.ClaimParams) *driver.CompleteParams {
	return &driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateUncertain, Retention: driver.RetainForever, Format: p.Format}
}

// unguarded reports whether the connection needs a commitGuard that could not be installed.
func (o *ownTx) unguarded() bool { return o.guard != nil && !o.guard.holds() }

// finish stores the outcome in the transaction.
func (s session) finish(ctx context.Context, p *driver.ClaimParams, c *driver.CompleteParams) (driver.CompleteResult, error) {
	if err := checkCompletion(p, c); err != nil {
		return driver.CompleteResult{}, err
	}
	res, err := s.completeInside(ctx, c)
	return res, s.completionError(err)
}

// checkCompletion returns an error unless c is a valid completion of the claim p.
func checkCompletion(p *driver.ClaimParams, c *driver.CompleteParams) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if c.Key != p.Key || c.Token != p.Token {
		return fmt.Errorf("%w: the key and the token of the completion must be those of the claim", driver.ErrInvalid)
	}
	return nil
}

// completionError returns the error for an outcome that could not be stored in a transaction. err may be nil.
func (s *Store) completionError(err error) error {
	switch {
	case errors.Is(err, driver.ErrLost), s.is(err, failure.Aborted):
		return errHidden
	case err != nil && (s.is(err, failure.Refused) || s.lost(err)):
		return fmt.Errorf("%w: %w", driver.ErrConflict, err) // nothing was committed
	}
	return err
}

var (
	// errHidden does not wrap [driver.ErrConflict], because the function would probably fail in the same way again.
	errHidden = errors.New("a statement of the function failed, and the database has rolled everything back, " +
		"but the function returned no error: return the errors of your statements")

	errEnded = errors.New("the function has committed its transaction or rolled it back: do not call Commit or Rollback, because idem does that")
)

// endedByFunction is called if the function has ended its transaction. If the function has committed it,
// endedByFunction stores the outcome, and returns an error that wraps [driver.ErrUnknown]. That error makes the engine
// repeat the claim, which returns the stored outcome.
func (s *Store) endedByFunction(ctx context.Context, c *driver.CompleteParams) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWait)
	defer cancel()
	switch _, err := (session{Store: s}).complete(ctx, c); {
	case err == nil:
		return fmt.Errorf("%w: %w", driver.ErrUnknown, driver.ErrCommitted)
	case errors.Is(err, driver.ErrLost):
		return errEnded
	default:
		return errors.Join(errEnded, err)
	}
}

// commitError returns the error for a failed COMMIT.
func (s *Store) commitError(err error) error {
	switch {
	case s.is(err, failure.Refused), errors.Is(err, sql.ErrTxDone): // the second: completing took too long, see finishing
		return fmt.Errorf("%w: %w", driver.ErrConflict, err)
	case s.refusedCommit(err):
		return err
	}
	return fmt.Errorf("%w: %w", driver.ErrUnknown, err)
}

// refusedCommit reports whether err is the database's answer that it has not committed: because of another transaction,
// a deferred constraint or trigger, or a full file of SQLite. After any other error, the transaction may have been
// committed or not.
func (s *Store) refusedCommit(err error) bool {
	switch s.dialect.kindOf(err) {
	case failure.Refused, failure.Constraint, failure.Rejected:
		return true
	case failure.Full:
		return s.dialect.singleWriter
	case failure.Lost, failure.Unavailable:
		return false
	default: // a trigger can raise any code
		_, answered := failure.State(err)
		return answered
	}
}
