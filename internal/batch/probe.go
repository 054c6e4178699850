package batch

import (
	"context"
	"sync/atomic"
	"time"
)

// Probe lets a test force the requests of a store into batches, and see that they were answered there. Stores outside
// tests have a nil *Probe, which does nothing.
type Probe struct {
	OnlyFull bool // requests wait until they fill a batch; set it before the store is opened

	multiRequestBatches atomic.Int64
}

type probeCtxKey struct{}

// Into returns a context that gives p to the stores that are opened with it.
func (p *Probe) Into(ctx context.Context) context.Context {
	return context.WithValue(ctx, probeCtxKey{}, p)
}

// ProbeIn returns the probe of ctx, or nil.
func ProbeIn(ctx context.Context) *Probe {
	p, _ := ctx.Value(probeCtxKey{}).(*Probe)
	return p
}

// Force returns limits with which every request joins a batch.
func (p *Probe) Force(usual Limits) Limits {
	if p == nil {
		return usual
	}
	if p.OnlyFull {
		return Limits{}
	}
	return Limits{Lanes: usual.Lanes, Linger: time.Millisecond}
}

// Answered records that a batch has answered n requests.
func (p *Probe) Answered(n int) {
	if p != nil && n > 1 {
		p.multiRequestBatches.Add(1)
	}
}

// Shared returns the number of batches that have answered several requests.
func (p *Probe) Shared() int64 { return p.multiRequestBatches.Load() }
