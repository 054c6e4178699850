package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
	"github.com/idem-go/idem/internal/engine/lease"
)

const (
	// StepRetention is the minimum time for which the store keeps the finished steps and the record of a key that
	// has no outcome.
	StepRetention = 24 * time.Hour

	// StepLife is the minimum time for which every driver, and every earlier version, keeps a finished step.
	StepLife = 2 * StepRetention

	century = 100 * 365 * 24 * time.Hour // stands for "for ever" where a driver needs a limit

	claimTries = 3 // the maximum number of times that a claim is sent after lost replies or conflicts

	// openAfter is how long a call with WithFailOpen waits for the store before it runs the function without
	// protection.
	openAfter = 5 * time.Second
)

// leased claims the key with a lease, and runs the function if the claim is granted. AtLeastOnce and AtMostOnce differ
// in what happens when the lease expires: either the next claim is granted, or the outcome of the key is unknown.
// ClaimParams.OnLapse selects the behaviour.
func (e *Engine) leased(ctx context.Context, c *Call, own *inflight.Work[progress]) (Answer, error) {
	if c.Settings.WithoutCancel { // Drain waits for the function
		e.background.begin()
		defer e.background.end()
	}
	claim, asked, sent := e.claimParams(c, 0), e.markCache(), time.Now()
	asking := ctx
	if c.Settings.FailOpen { // otherwise a store that does not answer could leave the function no time to run
		limited, cancel := context.WithTimeout(ctx, openAfter)
		defer cancel()
		asking = limited
	}
	record, problem := e.claim(asking, c, &claim)
	if problem != nil && c.Settings.FailOpen && problem.Reason == StoreFailed && ctx.Err() == nil {
		return e.unprotected(ctx, c, own, problem)
	}
	if problem == nil && e.blockedByInput(c, &record) {
		sameRequest := len(c.Fingerprint) > 0 && bytes.Equal(c.Fingerprint, record.Fingerprint)
		if err := c.Task.AdoptInput(c.Key, record.Input, sameRequest); err != nil {
			return Answer{}, err
		}
		c.Input = record.Input
		claim, sent = e.claimParams(c, 0), time.Now()
		record, problem = e.claim(asking, c, &claim)
	}
	if problem == nil && e.reconciles(c, &record) {
		claim, sent = e.claimParams(c, record.Fence), time.Now()
		record, problem = e.claim(asking, c, &claim)
	}
	switch {
	case problem != nil:
		return Answer{}, problem
	case record.Decision == driver.DecisionClaimed:
		return e.runClaimed(ctx, c, own, &claim, &record, sent.Add(record.LeaseLeft))
	}
	e.remember(c.Key, &record, asked)
	return Answer{Record: record, Recorded: record.Decision == driver.DecisionCompleted}, nil
}

// blockedByInput reports whether the call could continue the key if it had the stored input. Equal inputs can have
// different bytes, for example if they are encrypted, so the task has to compare them.
func (e *Engine) blockedByInput(c *Call, record *driver.ClaimResult) bool {
	if !c.Resumable || len(record.Input) == 0 || bytes.Equal(record.Input, c.Input) {
		return false
	}
	idle := record.Decision == driver.DecisionInFlight && record.LeaseLeft == 0
	return idle && driver.SameFingerprint(record.Fingerprint, c.Fingerprint) || e.reconciles(c, record)
}

// claimParams returns the claim of the call. When the call reconciles an unknown outcome, unknownFence is the fence of
// that record. Otherwise it is 0.
func (e *Engine) claimParams(c *Call, unknownFence int64) driver.ClaimParams {
	s := c.Settings
	p := driver.ClaimParams{
		Key:         c.Key,
		Token:       newToken(),
		Fingerprint: c.Fingerprint,
		Owner:       c.Owner,
		Lease:       e.leaseTTL(s),
		OnLapse:     driver.TakeOver,
		Guarantee:   e.guarantee,
		Retention:   s.abandoned(),
		Over:        unknownFence,
		Input:       c.Input,
		SameInput:   c.Resumable && e.caps.Features.Has(driver.FeatureFirstInput),
		KeepSteps:   e.keepsSteps && c.Step == nil && e.tx == nil,
		Format:      RecordFormat,
	}
	switch {
	case e.guarantee == driver.ExactlyOnce: // the claim is visible without an outcome only if the function itself has committed the transaction
		p.OnLapse = driver.Uncertain
	case e.guarantee == driver.AtMostOnce, s.Policy == PolicyHold, unknownFence != 0:
		p.OnLapse, p.Retention = driver.Uncertain, e.unknownRetention(s, c.Input)
	}
	return p
}

// leaseTTL returns how long a lease lasts. An ephemeral store loses its records when this process ends, so a crash
// cannot leave a lease behind. With such a store, the lease lasts as long as WithMaxLease allows, and needs no
// renewal.
func (e *Engine) leaseTTL(s *Settings) time.Duration {
	if e.caps.Ephemeral {
		return s.MaxLease
	}
	return s.LeaseTTL
}

// unknownRetention returns how long an unknown outcome is kept. It is at least StepRetention: if somebody finds out
// that the function has not run, the next run needs the finished steps. An unknown outcome leaves no tombstone, because
// a tombstone means that the function has run. A key with an input waits for Resume, and does not expire.
func (e *Engine) unknownRetention(s *Settings, input []byte) time.Duration {
	if e.guarantee != driver.AtMostOnce || len(input) > 0 {
		return driver.RetainForever
	}
	return s.HalfDoneRetention()
}

// HalfDoneRetention returns how long a key without an outcome is kept if it may have finished steps. A retry that
// would get a stored outcome must also find those steps.
func (s *Settings) HalfDoneRetention() time.Duration {
	if s.Retention == driver.RetainForever || s.Tombstone == driver.RetainForever {
		return driver.RetainForever
	}
	return max(Sum(s.Retention, s.Tombstone), StepRetention)
}

// abandoned returns how long the store keeps the record of a process that has died, after its lease has expired. The
// next run needs the record to find the finished steps. The duration covers the retention and the tombstone, so a SQL
// store need not update the row's entry in the purge index when it stores the outcome.
func (s *Settings) abandoned() time.Duration {
	return max(Sum(StepRetention, s.MaxLease), min(s.HalfDoneRetention(), century))
}

// Sum adds two durations. If the sum is too large for a duration, Sum returns the longest one that is not
// [driver.RetainForever].
func Sum(a, b time.Duration) time.Duration {
	if a >= driver.RetainForever-b {
		return driver.RetainForever - 1
	}
	return a + b
}

// claim claims the key. If the reply is lost, it sends the claim again with the same token. If no reply arrives at all,
// the store may have granted the claim, so claim revokes it.
func (e *Engine) claim(ctx context.Context, c *Call, p *driver.ClaimParams) (driver.ClaimResult, *Problem) {
	maybeGranted := false
	for try := 1; ; try++ {
		res, err := e.driver.Claim(ctx, *p)
		if err == nil {
			if maybeGranted && res.Decision == driver.DecisionInFlight && outlastsLease(p) {
				e.revoke(ctx, c, p) // an earlier request may still arrive, after the other call has released the key
			}
			return res, nil
		}
		unknown := errors.Is(err, driver.ErrUnknown) || !isFinal(err) && !isAny(err, driver.ErrBusy, driver.ErrConflict)
		maybeGranted = maybeGranted || unknown
		if (unknown || errors.Is(err, driver.ErrConflict)) && try < claimTries && ctx.Err() == nil {
			c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Err: err})
			if sleep(ctx, backoff(try)) {
				continue
			}
		}
		if maybeGranted {
			e.revoke(ctx, c, p)
		}
		return res, StoreProblem(ctx, err)
	}
}

// runClaimed runs the function, because the claim was granted. Then it stores the outcome or releases the key.
func (e *Engine) runClaimed(
	ctx context.Context, c *Call, own *inflight.Work[progress], claim *driver.ClaimParams, granted *driver.ClaimResult, leaseEnd time.Time,
) (a Answer, err error) {
	a.Record = *granted
	run := e.newRun(ctx, c, granted)
	end := runEnd{ending: NotStarted}
	if claim.Over != 0 {
		end.ending = NotResolved
	}
	defer func() { // runs even after a panic or runtime.Goexit
		end.apply(run.stop())
		a = e.settle(ctx, c, claim, end, a)
		a.NoEffect = a.Ran && end.ending == NotStarted
		run.wait()
	}()

	if c.Generation != 0 && granted.Generation != c.Generation {
		return a, &Problem{Reason: StoreFailed, Detail: "the record was deleted or has expired since Resume found it"}
	}
	if granted.TookOver && claim.Over == 0 {
		c.Task.Notify(ctx, Notice{Kind: NoticeTakeover, Fence: granted.Fence, Attempt: granted.Attempt})
	}
	if ctx.Err() != nil {
		return a, contextEnded(ctx, StoreFailed, "the context ended before the function ran")
	}
	if leaseEnd, err = e.renewIfShort(ctx, claim, leaseEnd); err != nil {
		return a, err
	}
	e.calls.Report(own, progress{run: run})
	run.holds(claim.Token, leaseEnd)

	if claim.Over != 0 {
		found := c.Task.Reconcile(run, c.Key)
		if found.Err != nil {
			return a, &Problem{Reason: OutcomeUnknown, Detail: "WithReconcile could not find out what happened", Err: found.Err}
		}
		if !found.NotRun {
			end = runEnd{ending: Resolved, outcome: found.Outcome, failure: found.Failure}
			return a, nil
		}
		end.ending = NotStarted
		if run.Err() != nil || run.leaseIsOver() { // another call may also have reconciled the key, and run the function
			return a, &Problem{Reason: StoreFailed, Detail: "the lease or the context ended before the function ran", Err: context.Cause(run)}
		}
	}
	if c.Step != nil && !FromContext(ctx).mayBeginStep(granted.ClaimedAt) {
		return a, &Problem{Reason: OutcomeUnknown, Final: true, Detail: fmt.Sprintf(stepExpired, c.Step.Name)}
	}
	a.Ran, end.ending = true, Failed
	if err = c.Task.Run(run); err == nil {
		end.ending = Succeeded
	} else if c.Task.IsDomain(run, err) {
		end = runEnd{ending: FailedDomain, failure: err}
	}
	return a, err
}

const stepExpired = "the step %q may have finished more than two days ago, and the store did not keep the steps of this key: " +
	"finish the request by hand and call Operation.Resolve, or call Operation.Forget to run all steps again"

// renewIfShort renews the lease if the reply to the claim was so slow that less than half of the lease is left. It
// returns the end of the lease.
func (e *Engine) renewIfShort(ctx context.Context, claim *driver.ClaimParams, end time.Time) (time.Time, error) {
	if e.caps.Ephemeral || time.Until(end) >= claim.Lease/2 {
		return end, nil
	}
	if claim.OnLapse == driver.Uncertain && !time.Now().Before(end) {
		// The expired lease made the outcome unknown, so somebody may already have resolved the key as not
		// run.
		return end, &Problem{Reason: StoreFailed, Detail: "the reply of the store came after the end of the lease: raise WithLeaseTTL"}
	}
	sent := time.Now()
	res, err := e.driver.Renew(ctx, driver.RenewParams{Key: claim.Key, Token: claim.Token, Lease: claim.Lease})
	if err != nil {
		return end, StoreProblem(ctx, err)
	}
	if end = sent.Add(res.LeaseLeft); time.Until(end) < claim.Lease/2 {
		return end, &Problem{Reason: StoreFailed, Detail: "the store takes longer than half a lease to reply: raise WithLeaseTTL"}
	}
	return end, nil
}

// unprotected runs the function without a claim, because the store has failed and the call has WithFailOpen. Duplicates
// can run at the same time.
func (e *Engine) unprotected(ctx context.Context, c *Call, own *inflight.Work[progress], problem *Problem) (Answer, error) {
	c.Task.Notify(ctx, Notice{Kind: NoticeFailedOpen, Err: c.Task.Error(problem)})
	run := e.newRun(ctx, c, &driver.ClaimResult{})
	e.calls.Report(own, progress{run: run})
	defer run.stop()
	limit := time.AfterFunc(c.Settings.MaxLease, func() { run.lose(lease.ErrMaxLease) })
	defer limit.Stop()
	return Answer{Ran: true}, c.Task.Run(run)
}
