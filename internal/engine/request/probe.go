package request

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

const (
	probeReads = 5
	probeTime  = time.Second
	probePause = wait.Silence // from the beginning of one probe to the next
)

// probe sends a few harmless reads at once, after a request has been silent. Whatever has silenced one connection has usually
// silenced the idle ones too, and each try would wait for another of them until the lease has ended. A client closes a connection
// on which a read has timed out. What the reads return decides nothing.
type probe struct {
	store driver.Inspector // nil: the driver has no harmless request

	mu    sync.Mutex
	began time.Time
	ended chan struct{} // of the last probe
}

// run starts a probe unless one has begun recently. It returns when the last one has ended, or ctx.
func (p *probe) run(ctx context.Context) {
	if p.store == nil {
		return
	}

	p.mu.Lock()
	if p.ended == nil || time.Since(p.began) >= probePause {
		p.began = time.Now()
		p.ended = make(chan struct{})
		go p.read(context.WithoutCancel(ctx), p.ended)
	}
	ended := p.ended
	p.mu.Unlock()

	select {
	case <-ended:
	case <-ctx.Done():
	}
}

func (p *probe) read(ctx context.Context, ended chan<- struct{}) {
	defer close(ended)
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()

	var reads sync.WaitGroup
	for i := range probeReads {
		key := driver.Key{Scope: "idem", ID: "probe-" + strconv.Itoa(i)}
		reads.Go(func() { _, _ = callAside(ctx, p.store.Inspect, driver.InspectParams{Key: key}) })
	}
	reads.Wait()
}
