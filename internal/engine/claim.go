package engine

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

const (
	// claimTries is the maximum number of times that a claim is sent after lost replies or conflicts.
	claimTries = 3
	// claimTime is the time after which a claim is not sent again.
	claimTime = wait.Longest / 2
)

// claim claims the key. If the reply is lost, it sends the claim again with the same token. If no reply arrives at all,
// the store may have granted the claim, so claim revokes it. sent is the time of the try that was answered.
func (e *Engine) claim(ctx context.Context, c *Call, p *driver.ClaimParams) (res driver.ClaimResult, sent time.Time, problem *Problem) {
	maybeGranted, began := false, time.Now()
	sent = began
	for try := 1; ; try++ {
		res, err := e.driver.Claim(wait.WithSilence(ctx, wait.SilenceOf(p.Lease, try)), *p)
		if err == nil {
			if maybeGranted && res.Decision == driver.DecisionInFlight && outlastsLease(p) {
				e.revoke(ctx, c, p) // an earlier request may still arrive, after the other call has released the key
			}
			return res, sent, nil
		}
		unknown := errors.Is(err, driver.ErrUnknown) || !isFinal(err) && !isAny(err, driver.ErrBusy, driver.ErrConflict)
		maybeGranted = maybeGranted || unknown
		if (unknown || errors.Is(err, driver.ErrConflict)) && try < claimTries && ctx.Err() == nil && time.Since(began) < claimTime {
			c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Err: err})
			if wait.Sleep(ctx, backoff.Jittered(try)) {
				sent = time.Now()
				continue
			}
		}
		if maybeGranted {
			e.revoke(ctx, c, p)
		}
		return res, sent, StoreProblem(ctx, err)
	}
}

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
	res, err := e.driver.Renew(wait.WithSilence(ctx, max(claim.Lease/2, wait.SilenceOf(claim.Lease, 1))),
		driver.RenewParams{Key: claim.Key, Token: claim.Token, Lease: claim.Lease})
	if err != nil {
		return end, StoreProblem(ctx, err)
	}
	if end = sent.Add(res.LeaseLeft); time.Until(end) < claim.Lease/2 {
		return end, &Problem{Reason: StoreFailed, Detail: "the store takes longer than half a lease to reply: raise WithLeaseTTL"}
	}
	return end, nil
}
