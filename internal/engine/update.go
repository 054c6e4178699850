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

// cancelGracePeriod is how long a call waits for the store after its context has ended. Then the engine continues in the
// background.
const cancelGracePeriod = 50 * time.Millisecond

// withCancelGrace returns a context that ends at the given deadline, or one grace period after ctx ends if that is earlier.
func withCancelGrace(ctx context.Context, until time.Time) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithDeadline(context.WithoutCancel(ctx), until)
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(cancelGracePeriod, cancel) })
	return longer, func() { stop(); cancel() }
}

// endClaimRequest is the request that ends a claim: [driver.Driver.Complete], or [driver.Driver.Release] if To is zero.
type endClaimRequest struct {
	driver.CompleteParams

	failure            error                // the failure in Outcome; nil: Outcome holds a result
	release            driver.ReleaseParams // the request if To is zero
	fence              int64                // the fence of the run
	attempt            int                  // the number of the run
	reportFailureAfter time.Duration        // how long the store may fail before that is reported; see [endClaimRetryLimit]
}

// leaseExpiryHasEffect reports whether a claim has consequences after its lease has expired: the outcome of the key becomes
// unknown, or Resume runs its function again.
func leaseExpiryHasEffect(claim *driver.ClaimParams) bool {
	return claim.OnLapse == driver.Uncertain || len(claim.Input) > 0
}

// outcomeRetryLimit is how long the engine keeps trying to store an outcome. The store accepts it after the end of the lease too,
// unless another call has claimed the key.
const outcomeRetryLimit = time.Hour

// endClaimRetryLimit returns how long the engine tries to end a claim before it reports the failure. The limit
// is [outcomeRetryLimit] for a step or if [leaseExpiryHasEffect] is true, and LeaseTTL otherwise.
func endClaimRetryLimit(c *Call, claim *driver.ClaimParams) time.Duration {
	if c.Step != nil || leaseExpiryHasEffect(claim) {
		return outcomeRetryLimit
	}
	return c.Settings.LeaseTTL
}

// sendEndClaim sends the request s to the store, and repeats it while the store fails. It returns when the store has confirmed the
// request, when LeaseTTL has passed, or one grace period after the end of ctx. The error is nil if the store has
// confirmed it. If sendEndClaim returns without a reply, the engine keeps retrying in the background; see [outcomeRetryLimit].
// It does not repeat a request after an error that would stay the same, such as [driver.ErrLost].
func (e *Engine) sendEndClaim(ctx context.Context, c *Call, s *endClaimRequest) (driver.CompleteResult, error) {
	if e.caps.Ephemeral { // an ephemeral driver replies at once, so a context with a deadline would only cost time
		if res, err := e.sendEndClaimOnce(context.WithoutCancel(ctx), c, s); err == nil {
			return res, nil
		}
	}
	began := time.Now()
	sending, cancel := withCancelGrace(ctx, began.Add(c.Settings.LeaseTTL))
	defer cancel()
	for try := 1; ; try++ {
		res, err := e.sendEndClaimOnce(wait.WithReplyTimeout(sending, wait.ReplyTimeoutFor(c.Settings.LeaseTTL, try)), c, s)
		if err == nil || request.IsFinal(err) {
			reportEndClaimFailure(ctx, c, s, err)
			return res, err
		}
		if !wait.Sleep(sending, retryBackoff.Jittered(try)) {
			e.retryEndClaimInBackground(ctx, *c, *s, began, err)
			return res, err
		}
		c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Fence: s.fence, Attempt: s.attempt, Err: err})
	}
}

// retryEndClaimInBackground repeats the request s in the background. It was first sent at the time began, and has last failed with err.
// After s.reportFailureAfter, retryEndClaimInBackground reports the failure and stops, unless the request stores an outcome; see
// [outcomeRetryLimit].
func (e *Engine) retryEndClaimInBackground(ctx context.Context, c Call, s endClaimRequest, began time.Time, err error) {
	reported := false
	report := func(err error, last bool) {
		if err != nil && !reported && (last || time.Since(began) >= s.reportFailureAfter) {
			reported = true
			reportEndClaimFailure(ctx, &c, &s, err)
		}
	}

	until := began.Add(s.reportFailureAfter)
	if s.To != 0 {
		until = began.Add(max(s.reportFailureAfter, outcomeRetryLimit))
	}
	report(err, false)
	if !time.Now().Before(until) {
		return
	}
	e.background.retryUntil(ctx, c.Settings.LeaseTTL, until, func(ctx context.Context) error {
		_, err := e.sendEndClaimOnce(ctx, &c, &s)
		report(err, false)
		return err
	}, func(err error) { report(err, true) })
}

// sendEndClaimOnce sends the request s once. If the outcome is too large for the store, sendEndClaimOnce sends a second request: a
// success without its result, or a shortened failure.
func (e *Engine) sendEndClaimOnce(ctx context.Context, c *Call, s *endClaimRequest) (res driver.CompleteResult, err error) {
	if s.To != 0 {
		res, err = e.timeLimited.Complete(ctx, s.CompleteParams)
		if s.To != driver.StateCompleted || !errors.Is(err, driver.ErrTooLarge) {
			return res, err
		}
		s.Outcome = c.Task.Encode(c.Key, s.failure, true)
		return e.timeLimited.Complete(ctx, s.CompleteParams)
	}
	_, err = e.timeLimited.Release(ctx, s.release)
	return res, err
}

// reportEndClaimFailure notifies the task that the request s has failed with err, unless that is nil.
func reportEndClaimFailure(ctx context.Context, c *Call, s *endClaimRequest, err error) {
	switch {
	case err == nil:
		return
	case errors.Is(err, driver.ErrLost):
		err = c.Task.Error(&Problem{Reason: LeaseLost, Err: err})
	case s.To == 0:
		err = fmt.Errorf("could not release the key, so it stays blocked until its lease expires or you record its outcome: %w", err)
	}
	c.Task.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: s.fence, Attempt: s.attempt, Err: err})
}
