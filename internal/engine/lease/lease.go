// Package lease renews a lease while a function runs, and reports if the lease
// is lost.
package lease

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/lazyctx"
	"github.com/idem-go/idem/internal/wait"
)

const (
	// safetyMarginDivisor sets the safety margin: if a lease is not renewed, the function is cancelled when
	// 1/safetyMarginDivisor of the lease is left. The function has that long to stop before another call may
	// run the key.
	safetyMarginDivisor = 10

	firstRetryDelay = 10 * time.Millisecond // the pause after the first renewal that failed
	maxRetryDelay   = time.Second           // the longest pause after a renewal that failed
)

// Renewer is the part of a driver that a [Keeper] needs. It applies the limit of [wait.ReplyTimeoutIn].
type Renewer interface {
	Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error)
}

// The reasons why a lease is lost, besides [driver.ErrLost].
var (
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	ErrMaxLease   = errors.New("the function ran longer than WithMaxLease allows")
)

// Params are the parameters of [Keep].
type Params struct {
	Renew   driver.RenewParams // the request that is sent for each renewal
	End     time.Time          // when the lease ends, by the monotonic clock of this machine
	LastEnd time.Time          // the lease is never renewed beyond this time
	Lost    func(error)        // called once if the lease is lost, or about to end without a renewal
}

// Keeper renews a lease each time a third of it has passed. It waits on timers, because most functions return before
// the first renewal and need no goroutine.
type Keeper struct {
	renewer          Renewer
	params           Params
	ctx              lazyctx.Context // the context of the renewals
	renewalsInFlight sync.WaitGroup  // a renewal that was sent, and the call of Lost

	mu                  sync.Mutex
	stopped             bool        // stopped or lost
	reportedOver        bool        // Over has returned true
	leaseEnd            time.Time   // when the lease ends
	consecutiveFailures int         // how many renewals in a row have failed
	renewTimer          *time.Timer // calls renew
	expiryTimer         *time.Timer // calls expire shortly before leaseEnd
}

// Keep starts to renew a lease. The renewals carry the values of ctx, and continue after
// ctx has ended. Call Stop when the function has returned.
func Keep(ctx context.Context, r Renewer, p Params) *Keeper {
	k := &Keeper{renewer: r, params: p, ctx: lazyctx.Context{Parent: context.WithoutCancel(ctx)}, leaseEnd: p.End}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.renewTimer = time.AfterFunc(k.untilRenewal(), k.renew)
	k.expiryTimer = time.AfterFunc(k.untilExpiry(), k.expire)
	return k
}

// untilRenewal returns the pause before the next renewal.
func (k *Keeper) untilRenewal() time.Duration {
	lease := k.params.Renew.Lease
	if k.consecutiveFailures > 0 {
		return wait.Backoff{First: firstRetryDelay, Longest: min(maxRetryDelay, lease/safetyMarginDivisor)}.Jittered(k.consecutiveFailures)
	}
	return max(time.Until(k.leaseEnd.Add(-lease+lease/3)), min(lease, time.Second)/safetyMarginDivisor)
}

// untilExpiry returns the time left until the lease counts as lost if it is not renewed.
func (k *Keeper) untilExpiry() time.Duration {
	return time.Until(k.leaseEnd.Add(-k.params.Renew.Lease / safetyMarginDivisor))
}

// reachedMaxLease reports whether the lease has reached Params.LastEnd, and cannot be renewed any more.
func (k *Keeper) reachedMaxLease() bool {
	return k.params.LastEnd.Sub(k.leaseEnd) < k.params.Renew.Lease/safetyMarginDivisor
}

// renew sends a renewal, and sets the timer for the next one.
func (k *Keeper) renew() {
	k.mu.Lock()
	if k.stopped || k.reachedMaxLease() {
		k.mu.Unlock()
		return
	}
	try := k.consecutiveFailures + 1
	k.renewalsInFlight.Add(1)
	k.mu.Unlock()
	defer k.renewalsInFlight.Done()

	sent := time.Now()
	res, err := k.sendRenewal(min(k.params.Renew.Lease, k.params.LastEnd.Sub(sent)), try)
	if errors.Is(err, driver.ErrLost) {
		k.reportLost(err)
		return
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stopped {
		return
	}
	if err == nil {
		k.consecutiveFailures = 0
		k.extendLease(sent.Add(res.LeaseLeft))
	} else {
		k.consecutiveFailures++
	}
	k.renewTimer.Reset(k.untilRenewal())
}

// sendRenewal sends one renewal. Its time limit is at most a third of the lease, which leaves time to retry on another
// connection.
func (k *Keeper) sendRenewal(lease time.Duration, try int) (driver.RenewResult, error) {
	ctx := wait.WithReplyTimeout(&k.ctx, min(wait.ReplyTimeoutFor(k.params.Renew.Lease, try), k.params.Renew.Lease/3))
	p := k.params.Renew
	p.Lease = lease
	return k.renewer.Renew(ctx, p)
}

// extendLease extends the lease to the given time. The caller holds the mutex.
func (k *Keeper) extendLease(end time.Time) {
	if !k.reportedOver && end.After(k.leaseEnd) {
		k.leaseEnd = end
		k.expiryTimer.Reset(k.untilExpiry())
	}
}

// Over reports whether the lease is lost or about to end. After it has returned true, a late renewal no longer extends the
// lease, so the caller can wait for the call of Params.Lost.
func (k *Keeper) Over() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reportedOver = k.stopped || k.untilExpiry() <= 0
	return k.reportedOver
}

// expire reports the lease as lost if it was not renewed in time.
func (k *Keeper) expire() {
	k.mu.Lock()
	if k.untilExpiry() > 0 { // it was renewed while the timer fired
		k.mu.Unlock()
		return
	}
	cause := ErrNotRenewed
	if k.reachedMaxLease() {
		cause = ErrMaxLease
	}
	k.mu.Unlock()
	k.reportLost(cause)
}

// reportLost ends the renewals and calls Lost, unless the Keeper was stopped or has already
// called Lost.
func (k *Keeper) reportLost(cause error) {
	k.mu.Lock()
	if k.stopped {
		k.mu.Unlock()
		return
	}
	k.stopped = true
	k.renewalsInFlight.Add(1)
	k.mu.Unlock()
	defer k.renewalsInFlight.Done() // deferred, because Lost may end the goroutine
	k.ctx.Cancel(nil)
	k.params.Lost(cause)
}

// Stop ends the renewals. It does not wait for a renewal that was sent already;
// see [Keeper.Wait].
func (k *Keeper) Stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stopped = true
	k.renewTimer.Stop()
	k.expiryTimer.Stop()
	k.ctx.Cancel(nil)
}

// Wait waits until the last renewal of a stopped Keeper has returned. That takes as long
// as the driver needs to notice the end of its context.
func (k *Keeper) Wait() { k.renewalsInFlight.Wait() }
