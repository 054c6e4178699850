package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
)

// grace is how long a call waits for the store after its context has ended. Then the engine continues in the
// background.
const grace = 50 * time.Millisecond

// withGrace returns a context that ends at the given deadline, or one grace period after ctx ends if that is earlier.
func withGrace(ctx context.Context, until time.Time) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), until)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return longer, func() { stop(); cancel() }
}

// runEnd describes how a run ended. [Engine.settle] uses it to update the store.
type runEnd struct {
	ending    Ending
	failure   error         // the failure to store; nil: the result is stored, or nothing
	outcome   []byte        // Resolved: the stored form of the outcome
	retention time.Duration // set by Run.Retain; 0: use the retention in Settings
	halfDone  bool          // see [runNotes]
}

// apply updates c with the notes returned by [Run.stop].
func (c *runEnd) apply(notes runNotes) {
	c.retention, c.halfDone = notes.retention, notes.halfDone
	switch {
	case notes.stepUnknown && (c.ending != Succeeded || notes.unrecorded):
		c.ending = NotResolved
	case notes.noEffect:
		c.ending = NotStarted
	case notes.unrecorded && c.ending == Succeeded:
		c.ending = Unrecorded
	case notes.unrecorded && c.ending == FailedDomain:
		c.ending = Failed
	}
}

// keyUpdate is the request that ends a claim: [driver.Driver.Complete], or [driver.Driver.Release] if To is zero.
type keyUpdate struct {
	driver.CompleteParams

	failure error                // the failure in Outcome; nil: Outcome holds a result
	release driver.ReleaseParams // the request if To is zero
	fence   int64                // the fence of the run
	attempt int                  // the number of the run
	giveUp  time.Duration        // how long the engine tries if the store fails
}

// settle ends a claim. It decides whether the outcome is stored, the key is released, or the outcome becomes unknown,
// and tells the store. It returns the given Answer, updated with the store's reply.
func (e *Engine) settle(ctx context.Context, c *Call, claim *driver.ClaimParams, end runEnd, a Answer) Answer {
	s := keyUpdate{failure: end.failure, fence: a.Record.Fence, attempt: a.Record.Attempt, giveUp: longestOutage(c, claim)}
	s.Key, s.Token, s.Format = c.Key, claim.Token, RecordFormat
	s.release = e.releaseParams(c, claim, &a.Record, end.halfDone, a.Ran)
	if end.ending == Unrecorded { // the function has finished, so there is nothing to resume
		s.release.Unfinished = false
	}
	switch Decide(e.guarantee, c.Settings.Policy, end.ending) {
	case Store:
		s.Outcome = end.outcome
		if s.Outcome == nil {
			s.Outcome = c.Task.Encode(c.Key, end.failure, false)
		}
		s.To = driver.StateCompleted
		s.Retention = cmp.Or(end.retention, c.Settings.RetentionOf(end.failure))
		s.Tombstone = c.Settings.Tombstone
		if e.keepsSteps {
			s.Step = c.Step
		}
	case Hold:
		s.CompleteParams = e.holdParams(c, claim, &a.Record, a.Ran)
	case Release, Rollback:
	}
	asked := e.markCache()
	res, done := e.send(ctx, c, &s)
	a.Record.CompletedAt = res.CompletedAt
	if s.To == driver.StateCompleted && (done || end.ending == Resolved) { // the caller gets what WithReconcile found, even if it was not stored
		a.Recorded = done
		a.Record = completed(a.Record, c, s.Outcome, res)
	}
	if a.Recorded {
		e.remember(c.Key, &a.Record, asked)
	}
	return a
}

// releaseParams returns the request that releases a granted claim. halfDone is explained at [runNotes]. ran reports
// whether the function was called.
func (e *Engine) releaseParams(c *Call, claim *driver.ClaimParams, granted *driver.ClaimResult, halfDone, ran bool) driver.ReleaseParams {
	p := driver.ReleaseParams{Key: c.Key, Token: claim.Token, Keep: StepRetention, Unfinished: halfDone, NotBegun: e.uncounted(ran)}
	if halfDone || granted.Attempt > 1 {
		p.Keep = c.Settings.HalfDoneRetention()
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

// RetentionOf returns how long a failure is kept, or a result if failure is nil.
func (s *Settings) RetentionOf(failure error) time.Duration {
	if failure != nil && s.FailureRetention > 0 {
		return s.FailureRetention
	}
	return s.Retention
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

// outlastsLease reports whether a claim has consequences after its lease has expired: the outcome of the key becomes
// unknown, or Resume runs its function again.
func outlastsLease(claim *driver.ClaimParams) bool {
	return claim.OnLapse == driver.Uncertain || len(claim.Input) > 0
}

// longestOutage returns how long the engine keeps trying to end a claim while the store does not answer. The limit
// is an hour for a step or if [outlastsLease] is true, and LeaseTTL otherwise.
func longestOutage(c *Call, claim *driver.ClaimParams) time.Duration {
	if c.Step != nil || outlastsLease(claim) {
		return time.Hour
	}
	return c.Settings.LeaseTTL
}

// send sends the update to the store, and repeats it while the store fails. It returns when the store has confirmed the
// update, when LeaseTTL has passed, or one grace period after the end of ctx. done reports whether the store has
// confirmed it. If send returns without a reply, the engine keeps retrying in the background until s.giveUp has passed.
// It does not repeat a request after an error that would stay the same, such as [driver.ErrLost].
func (e *Engine) send(ctx context.Context, c *Call, s *keyUpdate) (res driver.CompleteResult, done bool) {
	if e.caps.Ephemeral { // such a driver replies at once, so a context with a deadline would only cost time
		if res, err := e.sendOnce(context.WithoutCancel(ctx), c, s); err == nil {
			return res, true
		}
	}
	began := time.Now()
	request, cancel := withGrace(ctx, began.Add(c.Settings.LeaseTTL))
	defer cancel()
	for try := 1; ; try++ {
		once, stop := context.WithTimeout(request, requestTimeout)
		res, err := e.sendOnce(once, c, s)
		stop()
		if err == nil || isFinal(err) {
			return res, e.confirmed(ctx, c, s, err)
		}
		if !sleep(request, backoff(try)) {
			if time.Since(began) >= s.giveUp {
				return res, e.confirmed(ctx, c, s, err)
			}
			e.sendLater(ctx, *c, *s, began.Add(s.giveUp))
			return res, false
		}
		c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Fence: s.fence, Attempt: s.attempt, Err: err})
	}
}

// sendLater repeats the update in the background until the given time.
func (e *Engine) sendLater(ctx context.Context, c Call, s keyUpdate, until time.Time) {
	e.background.repeat(ctx, until,
		func(ctx context.Context) error { _, err := e.sendOnce(ctx, &c, &s); return err },
		func(err error) { e.confirmed(ctx, &c, &s, err) })
}

// sendOnce sends the update once. If the outcome is too large for the store, sendOnce sends a second request: a
// success without its result, or a shortened failure.
func (e *Engine) sendOnce(ctx context.Context, c *Call, s *keyUpdate) (res driver.CompleteResult, err error) {
	if s.To != 0 {
		res, err = e.driver.Complete(ctx, s.CompleteParams)
		if s.To != driver.StateCompleted || !errors.Is(err, driver.ErrTooLarge) {
			return res, err
		}
		s.Outcome = c.Task.Encode(c.Key, s.failure, true)
		return e.driver.Complete(ctx, s.CompleteParams)
	}
	_, err = e.driver.Release(ctx, s.release)
	return res, err
}

// isFinal reports whether the store would return the same error if the request was repeated.
func isFinal(err error) bool {
	return isAny(err, driver.ErrLost, driver.ErrInvalid, driver.ErrCorrupt, driver.ErrNewerFormat, driver.ErrNested, driver.ErrTooLarge)
}

// confirmed reports whether the store has confirmed the update, that is whether err is nil. If not, confirmed notifies
// the task.
func (e *Engine) confirmed(ctx context.Context, c *Call, s *keyUpdate, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, driver.ErrLost):
		err = c.Task.Error(&Problem{Reason: LeaseLost, Err: err})
	case s.To == 0:
		err = fmt.Errorf("the key could not be released, so it is blocked until its lease expires or until somebody records the outcome: %w", err)
	}
	c.Task.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: s.fence, Attempt: s.attempt, Err: err})
	return false
}
