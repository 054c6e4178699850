package batch

import (
	"context"
	"sync/atomic"
	"time"
)

// Probe lets a test force a store to batch its requests, and check that the responses came from a batch. Outside
// tests, stores have a nil *Probe, which does nothing.
type Probe struct {
	OnlyFull bool // requests wait until they fill a batch; set it before the store is opened

	multiRequestBatches atomic.Int64
}

type probeCtxKey struct{}

// Into adds p to ctx, so that any store opened with the returned context uses p.
func (p *Probe) Into(ctx context.Context) context.Context {
	return context.WithValue(ctx, probeCtxKey{}, p)
}

// ProbeIn returns the probe that ctx carries, or nil.
func ProbeIn(ctx context.Context) *Probe {
	p, _ := ctx.Value(probeCtxKey{}).(*Probe)
	return p
}

// Force adjusts the usual limits so that every request joins a batch.
func (p *Probe) Force(usual Limits) Limits {
	if p == nil {
		return usual
	}
	if p.OnlyFull {
		return Limits{}
	}
	return Limits{Lanes: usual.Lanes, Linger: time.Millisecond}
}

// Answered records that a batch returned responses for n requests.
func (p *Probe) Answered(n int) {
	if p != nil && n > 1 {
		p.multiRequestBatches.Add(1)
	}
}

// Shared returns how many batches served more than one request.
func (p *Probe) Shared() int64 { return p.multiRequestBatches.Load() }
