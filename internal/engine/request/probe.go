package request

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

const (
	probeBurstTimeout = time.Second
	probeInterval     = wait.ReplyTimeout // the least time from the beginning of one probe to the next
	largeProbeBackoff = wait.Longest      // the least time between large probes, if the last one got no reply
)

// The numbers of reads that a probe sends at once. The next burst follows only if no read was answered.
var (
	smallProbeBurstSizes = []int{5}
	// Used when a lease may expire. The lease leaves time for only one more try that hangs, so the probe has to close all dead
	// connections. A client with more dead idle connections than the sum of these sizes can still lose a 30-second lease.
	largeProbeBurstSizes = []int{16, 32}
)

// deadConnProbe makes the client close its dead connections after a request has hung. It sends concurrent harmless reads, and a
// client closes a connection on which a read has timed out. When one connection hangs, the idle ones usually hang too, and each
// retry would otherwise wait on another of them until the lease has ended. The results of the reads are ignored.
//
// A probe begins at most every 5 seconds. After a claim or a read, it sends 5 reads. After a renewal, an outcome or a
// release, it sends 16, and 32 more if none is answered within a second. If no read was answered, the store is taken to
// be slow or down, and probes send only 5 for the next minute.
type deadConnProbe struct {
	inspector driver.Inspector // nil: the driver has no harmless request

	mu                            sync.Mutex
	nextProbeAt, nextLargeProbeAt time.Time     // when another probe may begin
	lastProbeDone                 chan struct{} // closed when the last probe has ended
}

// run starts a probe unless one has begun recently. It returns when the last probe has ended, or when ctx ends.
func (p *deadConnProbe) run(ctx context.Context, leaseMayExpire bool) {
	if p.inspector == nil {
		return
	}
	select {
	case <-p.startIfDue(context.WithoutCancel(ctx), leaseMayExpire):
	case <-ctx.Done():
	}
}

// startIfDue starts a probe if one is due. It returns a channel that is closed when the last probe has ended.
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
		if isLarge && answered { // the store is not slow
			p.mu.Lock()
			defer p.mu.Unlock()
			p.nextLargeProbeAt = now.Add(probeInterval)
		}
	}()
	return ended
}

// sendBurst sends n reads at once, and reports whether one of them was answered in time.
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
