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
	burstTime  = time.Second
	probePause = wait.Silence // from the beginning of one probe to the next
	widePause  = wait.Longest // the same for wide probes, if the last one got no answer
)

// The numbers of reads that a probe sends at once. The next burst follows only if no read was answered.
var (
	narrow = []int{5}
	// A lease has time for only one more silent try, so its probe has to close all dead connections.
	wide = []int{16, 32}
)

// probe sends harmless reads at once, after a request has been silent. Whatever has silenced one connection has usually
// silenced the idle ones too, and each try would wait for another of them until the lease has ended. A client closes a connection
// on which a read has timed out. What the reads return decides nothing about a request.
//
// A probe begins at most every 5 seconds. After a claim or a read, it sends 5 reads. After a renewal, an outcome or a
// release, it sends 16, and 32 more if none is answered within a second. If no read was answered, the store is taken to
// be slow or down, and probes send only 5 for the next minute.
type probe struct {
	store driver.Inspector // nil: the driver has no harmless request

	mu             sync.Mutex
	next, nextWide time.Time     // when another probe may begin
	ended          chan struct{} // of the last probe
}

// run starts a probe unless one has begun recently. It returns when the last one has ended, or ctx.
func (p *probe) run(ctx context.Context, forLease bool) {
	if p.store == nil {
		return
	}
	select {
	case <-p.start(context.WithoutCancel(ctx), forLease):
	case <-ctx.Done():
	}
}

// start starts a probe if one is due. It returns a channel that is closed when the last one has ended.
func (p *probe) start(ctx context.Context, forLease bool) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	isWide := forLease && !now.Before(p.nextWide)
	if !isWide && now.Before(p.next) {
		return p.ended
	}

	bursts := narrow
	if isWide {
		bursts = wide
		p.nextWide = now.Add(widePause)
	}
	ended := make(chan struct{})
	p.ended = ended
	p.next = now.Add(probePause)

	go func() {
		defer close(ended)
		answered := slices.ContainsFunc(bursts, func(reads int) bool { return p.burst(ctx, reads) })
		if isWide && answered { // the store is not slow
			p.mu.Lock()
			defer p.mu.Unlock()
			p.nextWide = now.Add(probePause)
		}
	}()
	return ended
}

// burst sends n reads at once, and reports whether one of them was answered in time.
func (p *probe) burst(ctx context.Context, n int) bool {
	ctx, cancel := context.WithTimeout(ctx, burstTime)
	defer cancel()

	var answered atomic.Bool
	var reads sync.WaitGroup
	for i := range n {
		key := driver.Key{Scope: "idem", ID: "probe-" + strconv.Itoa(i)}
		reads.Go(func() {
			_, err := callAside(ctx, p.store.Inspect, driver.InspectParams{Key: key})
			if !HasEnded(ctx) && !isTimeout(err) {
				answered.Store(true)
			}
		})
	}
	reads.Wait()
	return answered.Load()
}
