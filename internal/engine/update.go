package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/wait"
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

// keyUpdate is the request that ends a claim: [driver.Driver.Complete], or [driver.Driver.Release] if To is zero.
type keyUpdate struct {
	driver.CompleteParams

	failure     error                // the failure in Outcome; nil: Outcome holds a result
	release     driver.ReleaseParams // the request if To is zero
	fence       int64                // the fence of the run
	attempt     int                  // the number of the run
	reportAfter time.Duration        // how long the store may fail before that is reported; see [longestOutage]
}

// outlastsLease reports whether a claim has consequences after its lease has expired: the outcome of the key becomes
// unknown, or Resume runs its function again.
func outlastsLease(claim *driver.ClaimParams) bool {
	return claim.OnLapse == driver.Uncertain || len(claim.Input) > 0
}

// outcomeOutage is how long the engine keeps trying to store an outcome. The store takes it after the end of the lease
// too, unless another call has claimed the key.
const outcomeOutage = time.Hour

// longestOutage returns how long the engine tries to end a claim before it reports the failure. The limit
// is [outcomeOutage] for a step or if [outlastsLease] is true, and LeaseTTL otherwise.
func longestOutage(c *Call, claim *driver.ClaimParams) time.Duration {
	if c.Step != nil || outlastsLease(claim) {
		return outcomeOutage
	}
	return c.Settings.LeaseTTL
}

// sendUpdate sends the update to the store, and repeats it while the store fails. It returns when the store has confirmed the
// update, when LeaseTTL has passed, or one grace period after the end of ctx. The error is nil if the store has
// confirmed it. If sendUpdate returns without a reply, the engine keeps retrying in the background; see [outcomeOutage].
// It does not repeat a request after an error that would stay the same, such as [driver.ErrLost].
func (e *Engine) sendUpdate(ctx context.Context, c *Call, s *keyUpdate) (driver.CompleteResult, error) {
	if e.caps.Ephemeral { // such a driver replies at once, so a context with a deadline would only cost time
		if res, err := e.sendOnce(context.WithoutCancel(ctx), c, s); err == nil {
			return res, nil
		}
	}
	began := time.Now()
	sending, cancel := withGrace(ctx, began.Add(c.Settings.LeaseTTL))
	defer cancel()
	for try := 1; ; try++ {
		res, err := e.sendOnce(wait.WithSilence(sending, wait.SilenceOf(c.Settings.LeaseTTL, try)), c, s)
		if err == nil || request.IsFinal(err) {
			reportUnconfirmed(ctx, c, s, err)
			return res, err
		}
		if !wait.Sleep(sending, backoff.Jittered(try)) {
			e.sendLater(ctx, *c, *s, began, err)
			return res, err
		}
		c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Fence: s.fence, Attempt: s.attempt, Err: err})
	}
}

// sendLater repeats the update in the background. It was first sent at the time began, and has last failed with err.
// After s.reportAfter, sendLater reports the failure and stops, unless the update is an outcome; see [outcomeOutage].
func (e *Engine) sendLater(ctx context.Context, c Call, s keyUpdate, began time.Time, err error) {
	reported := false
	report := func(err error, last bool) {
		if err != nil && !reported && (last || time.Since(began) >= s.reportAfter) {
			reported = true
			reportUnconfirmed(ctx, &c, &s, err)
		}
	}

	until := began.Add(s.reportAfter)
	if s.To != 0 {
		until = began.Add(max(s.reportAfter, outcomeOutage))
	}
	report(err, false)
	if !time.Now().Before(until) {
		return
	}
	e.background.repeat(ctx, c.Settings.LeaseTTL, until, func(ctx context.Context) error {
		_, err := e.sendOnce(ctx, &c, &s)
		report(err, false)
		return err
	}, func(err error) { report(err, true) })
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

// reportUnconfirmed notifies the task that the update has failed with err, unless that is nil.
func reportUnconfirmed(ctx context.Context, c *Call, s *keyUpdate, err error) {
	switch {
	case err == nil:
		return
	case errors.Is(err, driver.ErrLost):
		err = c.Task.Error(&Problem{Reason: LeaseLost, Err: err})
	case s.To == 0:
		err = fmt.Errorf("the key could not be released, so it is blocked until its lease expires or until somebody records the outcome: %w", err)
	}
	c.Task.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: s.fence, Attempt: s.attempt, Err: err})
}
