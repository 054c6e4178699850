// Package lease renews a lease while a function runs, and reports if the lease
// is lost.
package lease

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

const (
	// cancelShare sets the safety margin: if a lease is not renewed, the function is cancelled when
	// 1/cancelShare of the lease is left. The function has that long to stop before another call may
	// run the key.
	cancelShare = 10

	firstPause   = 10 * time.Millisecond // the pause after the first renewal that failed
	longestPause = time.Second           // the longest pause after a renewal that failed
)

// Renewer is the part of a driver that a [Keeper] needs. It applies the limit of [wait.SilenceIn].
type Renewer interface {
	Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error)
}

// The reasons why a lease is lost, besides [driver.ErrLost].
var (
	ErrNotRenewed = errors.New("the lease could not be renewed in time")
	ErrMaxLease   = errors.New("the function runs longer than WithMaxLease allows")
)

// Params are the parameters of [Keep].
type Params struct {
	Renew   driver.RenewParams // the request that is sent for each renewal
	End     time.Time          // when the lease ends, by the monotonic clock of this machine
	LastEnd time.Time          // the lease is never renewed beyond this time
	Lost    func(error)        // called once if the lease is lost, or about to end without a renewal
}

// Keeper renews a lease each time a third of it has passed.
type Keeper struct {
	renewer Renewer
	p       Params
	cancel  context.CancelFunc // ends the renewals
	work    sync.WaitGroup     // the renewals, and the call of Lost

	mu     sync.Mutex
	over   bool        // stopped or lost
	end    time.Time   // when the lease ends
	expiry *time.Timer // calls expire shortly before end
}

// Keep starts to renew a lease. The renewals carry the values of ctx, and continue after
// ctx has ended. Call Stop when the function has returned.
func Keep(ctx context.Context, r Renewer, p Params) *Keeper {
	k := &Keeper{renewer: r, p: p, end: p.End}
	ctx, k.cancel = context.WithCancel(context.WithoutCancel(ctx))
	k.expiry = time.AfterFunc(k.untilExpiry(), k.expire)
	k.work.Go(func() { k.renew(ctx) })
	return k
}

// untilExpiry returns the time left until the lease counts as lost if it is not renewed.
func (k *Keeper) untilExpiry() time.Duration {
	return time.Until(k.end.Add(-k.p.Renew.Lease / cancelShare))
}

// final reports whether the lease cannot be renewed any more.
func (k *Keeper) final() bool { return k.p.LastEnd.Sub(k.end) < k.p.Renew.Lease/cancelShare }

// renew renews the lease until ctx ends.
func (k *Keeper) renew(ctx context.Context) {
	lease := k.p.Renew.Lease
	backoff := wait.Backoff{First: firstPause, Longest: min(longestPause, lease/cancelShare)}
	for failures := 0; !k.final(); {
		pause := max(time.Until(k.end.Add(-lease+lease/3)), min(lease, time.Second)/cancelShare)
		if failures > 0 {
			pause = backoff.Jittered(failures)
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
		sent := time.Now()
		res, err := k.renewOnce(ctx, min(lease, k.p.LastEnd.Sub(sent)), failures+1)
		switch {
		case err == nil:
			failures = 0
			k.prolong(sent.Add(res.LeaseLeft))
		case errors.Is(err, driver.ErrLost):
			k.lose(err)
			return
		default:
			failures++
		}
	}
}

// renewOnce sends one renewal. Its time limit is at most a third of the lease, which leaves time to retry on another
// connection.
func (k *Keeper) renewOnce(ctx context.Context, lease time.Duration, try int) (driver.RenewResult, error) {
	ctx = wait.WithSilence(ctx, min(wait.SilenceOf(k.p.Renew.Lease, try), k.p.Renew.Lease/3))
	p := k.p.Renew
	p.Lease = lease
	return k.renewer.Renew(ctx, p)
}

// prolong extends the lease to the given time.
func (k *Keeper) prolong(end time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if end.After(k.end) && !k.over {
		k.end = end
		k.expiry.Reset(k.untilExpiry())
	}
}

// Over reports whether the lease is lost or about to end.
func (k *Keeper) Over() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.over || k.untilExpiry() <= 0
}

// expire reports the lease as lost if it was not renewed in time.
func (k *Keeper) expire() {
	k.mu.Lock()
	if k.untilExpiry() > 0 { // it was renewed while the timer fired
		k.mu.Unlock()
		return
	}
	cause := ErrNotRenewed
	if k.final() {
		cause = ErrMaxLease
	}
	k.mu.Unlock()
	k.lose(cause)
}

// lose ends the renewals and calls Lost, unless the Keeper was stopped or has already
// called Lost.
func (k *Keeper) lose(cause error) {
	k.mu.Lock()
	if k.over {
		k.mu.Unlock()
		return
	}
	k.over = true
	k.work.Add(1)
	k.mu.Unlock()
	defer k.work.Done() // deferred, because Lost may end the goroutine
	k.cancel()
	k.p.Lost(cause)
}

// Stop ends the renewals. It does not wait for a renewal that was sent already;
// see [Keeper.Wait].
func (k *Keeper) Stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.over = true
	k.expiry.Stop()
	k.cancel()
}

// Wait waits until the last renewal of a stopped Keeper has returned. That takes as long
// as the driver needs to notice the end of its context.
func (k *Keeper) Wait() { k.work.Wait() }
