package engine

import (
	"bytes"
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
)

const (
	// StepRetention is the minimum time for which the store keeps the finished steps and the record of a key that
	// has no outcome.
	StepRetention = 24 * time.Hour

	// StepLife is the minimum time for which every driver, and every earlier version, keeps a finished step.
	StepLife = 2 * StepRetention

	century = 100 * 365 * 24 * time.Hour // stands for "for ever" where a driver needs a limit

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
	claim, asked := e.claimParams(c, 0), e.markCache()
	asking := ctx
	if c.Settings.FailOpen { // otherwise a store that does not answer could leave the function no time to run
		limited, cancel := context.WithTimeout(ctx, openAfter)
		defer cancel()
		asking = limited
	}
	record, sent, problem := e.claim(asking, c, &claim)
	if problem != nil && c.Settings.FailOpen && problem.Reason == StoreFailed && ctx.Err() == nil {
		return e.unprotected(ctx, c, own, problem)
	}
	if problem == nil && e.blockedByInput(c, &record) {
		sameRequest := len(c.Fingerprint) > 0 && bytes.Equal(c.Fingerprint, record.Fingerprint)
		if err := c.Task.AdoptInput(c.Key, record.Input, sameRequest); err != nil {
			return Answer{}, err
		}
		c.Input = record.Input
		claim = e.claimParams(c, 0)
		record, sent, problem = e.claim(asking, c, &claim)
	}
	if problem == nil && e.reconciles(c, &record) {
		claim = e.claimParams(c, record.Fence)
		record, sent, problem = e.claim(asking, c, &claim)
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
