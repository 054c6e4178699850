package request

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

const (
	probeBurstTimeout = time.Second
	probeInterval     = wait.ReplyTimeout // the minimum time between the starts of two probes of one size
	largeProbeBackoff = wait.Longest      // the minimum time between large probes, if the last one got no reply
)

// These are the numbers of reads that a probe sends at once. It moves on to the next burst only if
// no read gets a reply.
var (
	smallProbeBurstSizes = []int{5}
	// A large probe is for a request whose lease may expire. The lease can survive only one more
	// attempt that hangs, so the probe has to close all dead connections. If a client has more dead
	// idle connections than the sum of these sizes, it can still lose a 30-second lease.
	largeProbeBurstSizes = []int{16, 32}
)

// deadConnProbe flushes dead connections out of a client's pool. When one connection hangs, the
// idle ones usually do too, and each retry would wait on another of them until the lease expired.
// The probe sends a burst of harmless reads instead, so that they all time out together and the
// client closes them.
//
// A hung claim or read gets a small probe, while a renewal, outcome, or release gets a large one.
// Each size starts at most every 5 seconds. If a large probe gets no reply at all, the store itself
// is probably slow or down, so only small ones are sent for the next minute.
type deadConnProbe struct {
	inspector driver.Inspector // nil: the driver has no harmless request

	mu                            sync.Mutex
	nextProbeAt, nextLargeProbeAt time.Time     // when another probe may begin
	lastProbeDone                 chan struct{} // closed when the latest probe ends
}

// run starts a probe unless one started recently, and waits until the latest one ends or ctx is
// done.
func (p *deadConnProbe) run(ctx context.Context, leaseMayExpire bool) {
	if p.inspector == nil {
		return
	}
	select {
	case <-p.startIfDue(context.WithoutCancel(ctx), leaseMayExpire):
	case <-ctx.Done():
	}
}

// startIfDue returns a channel that's closed when the latest probe ends, whether or not it started
// a new one.
func (p *deadConnProbe) startIfDue(ctx context.Context, leaseMayExpire bool) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	isLarge := leaseMayExpire && !now.Before(p.nextLargeProbeAt)
	if !isLarge && now.Before(p.nextProbeAt) {
		return p.lastProbeDone
	}

	bursts := smallProbeBurstSizes
	if isLarge {
		bursts = largeProbeBurstSizes
		p.nextLargeProbeAt = now.Add(largeProbeBackoff)
	}
	ended := make(chan struct{})
	p.lastProbeDone = ended
	p.nextProbeAt = now.Add(probeInterval)

	go func() {
		defer close(ended)
		answered := slices.ContainsFunc(bursts, func(reads int) bool { return p.sendBurst(ctx, reads) })
		if isLarge && answered { // the store isn't slow, so large probes can't overload it
			p.mu.Lock()
			defer p.mu.Unlock()
			p.nextLargeProbeAt = now.Add(probeInterval)
		}
	}()
	return ended
}

// sendBurst sends n concurrent reads, and reports whether any got a reply in time.
func (p *deadConnProbe) sendBurst(ctx context.Context, n int) bool {
	ctx, cancel := context.WithTimeout(ctx, probeBurstTimeout)
	defer cancel()

	var answered atomic.Bool
	var reads sync.WaitGroup
	for i := range n {
		key := driver.Key{Scope: "idem", ID: "probe-" + strconv.Itoa(i)}
		reads.Go(func() {
			_, err := callInGoroutine(ctx, p.inspector.Inspect, driver.InspectParams{Key: key})
			if !HasEnded(ctx) && !isNetworkTimeout(err) {
				answered.Store(true)
			}
		})
	}
	reads.Wait()
	return answered.Load()
}
