package engine

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

// prober sends bursts of harmless reads with a short limit, after a request has been silent. That has two purposes.
//
// Whatever has silenced one connection has usually silenced the idle ones too, and each try would wait for another of
// them. A client closes a connection on which a request has timed out, so a burst closes all of them at once.
//
// And if the reads are answered promptly, the store is not slow, and its pool is not exhausted. The connection of a
// request that is still silent must then be dead.
type prober struct {
	store driver.Inspector // nil: the driver has no harmless request

	mu      sync.Mutex
	running *probe // nil: none
}

// probe is a series of bursts.
type probe struct {
	done   chan struct{}
	prompt bool // the last burst was answered in time; set before done is closed
}

// bursts are the numbers of reads that are sent at once. The next burst follows if a read has timed out.
var bursts = [...]int{16, 32, 64}

// watch calls giveUp if a request is silent for longer than limit, unless the store is merely slow. ctx is the context
// of the request. Call stop and end ctx when the request has been answered.
func (p *prober) watch(ctx context.Context, limit time.Duration, giveUp func()) (stop func() bool) {
	return time.AfterFunc(limit, func() {
		for ctx.Err() == nil {
			running, started := p.join(ctx)
			if started { // all connections may be dead, so this request has to make room for the probe
				giveUp()
				return
			}
			select {
			case <-running.done:
			case <-ctx.Done():
				return
			}
			if running.prompt {
				giveUp()
				return
			}
			wait.Sleep(ctx, limit)
		}
	}).Stop
}

// await returns when a probe has ended, or ctx.
func (p *prober) await(ctx context.Context) {
	running, _ := p.join(ctx)
	select {
	case <-running.done:
	case <-ctx.Done():
	}
}

// join returns the probe that is running, or starts one.
func (p *prober) join(ctx context.Context) (running *probe, started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		p.running, started = &probe{done: make(chan struct{})}, true
		go p.run(context.WithoutCancel(ctx), p.running)
	}
	return p.running, started
}

func (p *prober) run(ctx context.Context, running *probe) {
	for _, size := range bursts {
		running.prompt = p.store == nil || p.burst(ctx, size)
		if running.prompt {
			break
		}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = nil
	close(running.done)
}

// burst sends n reads at once, and reports whether all have returned in time.
func (p *prober) burst(ctx context.Context, n int) (prompt bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()

	var late atomic.Bool
	var reads sync.WaitGroup
	for i := range n {
		reads.Go(func() {
			key := driver.Key{Scope: "idem", ID: "probe-" + strconv.Itoa(i)}
			_, _ = wait.Request(ctx, func() (driver.InspectResult, error) { return p.store.Inspect(ctx, driver.InspectParams{Key: key}) })
			if hasEnded(ctx) {
				late.Store(true)
			}
		})
	}
	reads.Wait()
	return !late.Load()
}
