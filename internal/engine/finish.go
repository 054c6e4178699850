package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

// runEnd describes how a claim ended. [Engine.finishClaim] uses it to update the store.
type runEnd struct {
	ending    Ending
	failure   error         // what the function has returned, or WithReconcile has found
	outcome   []byte        // Resolved: the stored form of the outcome
	retention time.Duration // set by Run.Retain; 0: use the retention in Settings
	abandoned bool          // see [Run.Abandon]

	rolledBack bool // see [Run.RolledBack]
	returned   bool // the function has returned nil
}

// finishClaim ends a claim. It decides whether the outcome is stored, the key is released, or the outcome becomes unknown,
// and tells the store. It returns the given Answer, updated with the store's reply. halfDone is explained at [runState].
func (e *Engine) finishClaim(ctx context.Context, c *Call, claim *driver.ClaimParams, end runEnd, halfDone bool, a Answer) Answer {
	s := keyUpdate{failure: end.failure, fence: a.Record.Fence, attempt: a.Record.Attempt, reportAfter: longestOutage(c, claim)}
	s.Key, s.Token, s.Format = c.Key, claim.Token, RecordFormat
	s.release = e.releaseParams(c, claim, &a.Record, halfDone, a.Ran && !end.rolledBack)
	switch end.ending {
	case Unrecorded: // the function has finished, so there is nothing to resume
		s.release.Unfinished = false
	case FailedAmbiguously: // an earlier run may have had its effect, even without a step
		s.release.Unfinished = true
	default:
	}
	switch Decide(e.guarantee, c.Settings.Policy, end.ending) {
	case Store:
		s.Retention = cmp.Or(end.retention, c.Settings.RetentionOf(end.failure))
		if end.failure != nil && c.Settings.KeepInput && len(a.Record.Input) > 0 && !e.keepDeadLetter(ctx, c, &a.Record, s.Retention) {
			s.release.Unfinished = true
			break
		}
		s.Outcome = end.outcome
		if s.Outcome == nil {
			s.Outcome = c.Task.Encode(c.Key, end.failure, false)
		}
		s.To = driver.StateCompleted
		s.Tombstone = c.Settings.Tombstone
		if e.keepsSteps {
			s.Step = c.Step
		}
	case Hold:
		s.CompleteParams = e.holdParams(c, claim, &a.Record, a.Ran)
	case Release:
		if end.abandoned {
			e.letLapse(ctx, s.release, c.Settings.LeaseTTL)
			return a
		}
	case Rollback:
	}
	asked := e.markCache()
	res, err := e.sendUpdate(ctx, c, &s)
	done := err == nil
	a.Record.CompletedAt = res.CompletedAt
	if s.To == driver.StateCompleted && (done || end.ending == Resolved) { // the caller gets what WithReconcile found, even if it was not stored
		a.Recorded = done
		a.Record = completed(a.Record, c, s.Outcome, res)
	}
	if a.Recorded {
		e.remember(c.Key, &a.Record, asked)
	}
	if s.To == driver.StateUncertain && a.Ran && !errors.Is(err, driver.ErrLost) { // after ErrLost, the record is that of another run
		return leftUnknown(ctx, c, a, end.cause())
	}
	return a
}

// letLapse leaves a key claimed until its lease expires. The lease of an ephemeral driver lasts as long as a function
// may run, so there the release is sent when an ordinary lease would expire.
func (e *Engine) letLapse(ctx context.Context, release driver.ReleaseParams, lease time.Duration) {
	if !e.caps.Ephemeral {
		return
	}
	time.AfterFunc(lease, func() {
		_, _ = e.driver.Release(context.WithoutCancel(ctx), release) // after an error, the long lease expires
	})
}

// releaseParams returns the request that releases a granted claim. halfDone is explained at [runState]. ran reports
// whether the function was called.
func (e *Engine) releaseParams(c *Call, claim *driver.ClaimParams, granted *driver.ClaimResult, halfDone, ran bool) driver.ReleaseParams {
	p := driver.ReleaseParams{Key: c.Key, Token: claim.Token, Keep: StepRetention, Unfinished: halfDone, NotBegun: e.uncounted(ran)}
	switch {
	case halfDone || granted.Attempt > 1:
		p.Keep = c.Settings.HalfDoneRetention()
	case c.Step != nil && !ran: // so that the generation of the step begins with a run that may have had its effect
		p.Keep = driver.FenceMemory
	}
	return p
}

// holdParams returns the request that ends a granted claim with an unknown outcome.
func (e *Engine) holdParams(c *Call, claim *driver.ClaimParams, granted *driver.ClaimResult, ran bool) driver.CompleteParams {
	input := c.Input
	if len(input) == 0 {
		input = granted.Input
	}
	return driver.CompleteParams{
		Key:        c.Key,
		Token:      claim.Token,
		To:         driver.StateUncertain,
		Unfinished: len(input) > 0 && claim.OnLapse == driver.Uncertain,
		NotBegun:   e.uncounted(ran),
		Retention:  e.unknownRetention(c.Settings, input),
		Format:     RecordFormat,
	}
}

// uncounted reports whether the store is told not to count a claim as an attempt.
func (e *Engine) uncounted(ran bool) bool {
	return !ran && e.caps.Features.Has(driver.FeatureNotBegun)
}

// completed returns the record that a duplicate gets from the store after the outcome was stored.
func completed(record driver.ClaimResult, c *Call, outcome []byte, res driver.CompleteResult) driver.ClaimResult {
	record.Decision, record.Owner = driver.DecisionCompleted, c.Owner
	record.Outcome, record.Format = outcome, RecordFormat
	record.Own, record.LeaseLeft = false, 0
	record.CompletedAt, record.LifeLeft = res.CompletedAt, res.LifeLeft
	if len(c.Fingerprint) > 0 {
		record.Fingerprint = c.Fingerprint
	}
	return record
}
