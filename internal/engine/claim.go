package engine

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/wait"
)

// recordUpdateLease is the lease of a claim that only changes a record, and runs no function.
const recordUpdateLease = request.BackgroundLimit

// claim claims the key. If the reply is lost, it sends the claim again with the same token. If no reply arrives at all,
// the store may have granted the claim, so claim revokes it. sent is the time of the try that was answered.
func (e *Engine) claim(ctx context.Context, c *Call, p *driver.ClaimParams) (res driver.ClaimResult, sent time.Time, problem *Problem) {
	maybeGranted := false
	sent = time.Now()
	retrying := func(err error) {
		maybeGranted = maybeGranted || request.MayHaveArrived(err)
		c.Task.Notify(ctx, Notice{Kind: NoticeRetry, Err: err})
		sent = time.Now()
	}
	claimCtx := ctx
	if e.timeLimited.store != nil {
		claimCtx = wait.WithReplyTimeout(ctx, wait.ReplyTimeoutFor(p.Lease, 1)+e.timeLimited.claimWait)
	}
	res, err := request.Send(claimCtx, e.timeLimited.store, request.Claim, e.timeLimited.claim, *p, retrying)
	if err != nil {
		if maybeGranted || request.MayHaveArrived(err) {
			e.revoke(ctx, c, p)
		}
		return res, sent, StoreProblem(ctx, err)
	}

	if maybeGranted && res.Decision == driver.DecisionInFlight && leaseExpiryHasEffect(p) {
		e.revoke(ctx, c, p) // an earlier request may still arrive, after the other call has released the key
	}
	return res, sent, nil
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
		Retention:   s.crashedRunRetention(),
		Over:        unknownFence,
		Input:       c.Input,
		SameInput:   c.Resumable && e.caps.Features.Has(driver.FeatureFirstInput),
		KeepSteps:   e.driverKeepsSteps && c.Step == nil && e.transactor == nil,
		Format:      RecordFormat,
	}
	switch {
	// Other calls see an ExactlyOnce claim without an outcome only if the function itself has committed the transaction. The outcome
	// is then unknown.
	case e.guarantee == driver.ExactlyOnce:
		p.OnLapse = driver.Uncertain
	case e.guarantee == driver.AtMostOnce, s.Policy == PolicyHold, unknownFence != 0:
		p.OnLapse, p.Retention = driver.Uncertain, e.unknownOutcomeRetention(s, c.Input)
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

func newToken() (t driver.Token) {
	_, _ = rand.Read(t[:]) // never fails
	return t
}

// renewIfHalfExpired renews the lease if the reply to the claim was so slow that less than half of the lease is left. It
// returns the end of the lease.
func (e *Engine) renewIfHalfExpired(ctx context.Context, claim *driver.ClaimParams, end time.Time) (time.Time, error) {
	if e.caps.Ephemeral || time.Until(end) >= claim.Lease/2 {
		return end, nil
	}
	if claim.OnLapse == driver.Uncertain && !time.Now().Before(end) {
		// The expired lease made the outcome unknown, so somebody may already have resolved the key as not
		// run.
		return end, &Problem{Reason: StoreFailed, Detail: "the store responded after the lease expired; raise WithLeaseTTL"}
	}
	sent := time.Now()
	res, err := e.timeLimited.Renew(wait.WithReplyTimeout(ctx, max(claim.Lease/2, wait.ReplyTimeoutFor(claim.Lease, 1))),
		driver.RenewParams{Key: claim.Key, Token: claim.Token, Lease: claim.Lease})
	if err != nil {
		return end, StoreProblem(ctx, err)
	}
	if end = sent.Add(res.LeaseLeft); time.Until(end) < claim.Lease/2 {
		return end, &Problem{Reason: StoreFailed, Detail: "the store took more than half the lease to respond; raise WithLeaseTTL"}
	}
	return end, nil
}
