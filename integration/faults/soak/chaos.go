package main

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/base/wait"
)

// share is the fraction of requests to a store that get a fault.
const share = 0.06

// ways lists the faults to inject. Each entry is equally likely.
var ways = []faults.CallFault{
	{Before: true}, {Before: true}, {Before: true},
	{After: true}, {After: true}, {After: true},
	{Twice: true}, {Twice: true}, {Twice: true},
	{Delay: 20 * time.Millisecond}, {Delay: 20 * time.Millisecond},
	{After: true, Delay: 50 * time.Millisecond},
	{Delay: 1500 * time.Millisecond},
}

// injected counts the faults of a store.
type injected struct {
	before, lost, twice, delayed, cuts, stalls, outages atomic.Int64

	out [handleCount]atomic.Bool // true: every request of this handle fails
}

func (n *injected) total() int64 {
	return n.before.Load() + n.lost.Load() + n.twice.Load() + n.delayed.Load() + n.cuts.Load() + n.stalls.Load() + n.outages.Load()
}

// Every few seconds, fail chooses a handle at random and makes all its requests fail for one to two
// leases, until ctx ends. So the functions that run on this handle lose their leases.
func (n *injected) fail(ctx context.Context, rng *rand.Rand) {
	for wait.Sleep(ctx, between(rng, 3*time.Second, 10*time.Second)) {
		out := &n.out[rng.IntN(handleCount)]
		n.outages.Add(1)
		out.Store(true)
		wait.Sleep(ctx, between(rng, leaseTTL, 2*leaseTTL))
		out.Store(false)
	}
}

// counting wraps the fault plan of a handle: it adds the handle's outages and counts all faults.
func (n *injected) counting(handle int, plan func(faults.Call) faults.CallFault) func(faults.Call) faults.CallFault {
	return func(c faults.Call) faults.CallFault {
		f := plan(c)
		f.Before = f.Before || n.out[handle].Load()
		for _, one := range []struct {
			happens bool
			counter *atomic.Int64
		}{{f.Before, &n.before}, {f.After, &n.lost}, {f.Twice && c.Method != "Transact", &n.twice}, {f.Delay > 0, &n.delayed}} {
			if one.happens {
				one.counter.Add(1)
			}
		}
		return f
	}
}

// disturb disturbs connections until the context ends. It cuts all of them, cuts one in the middle
// of a message, stops all replies until leases have expired, or lets connections go silent and
// delivers their data late.
func (n *injected) disturb(ctx context.Context, p *faults.Proxy, rng *rand.Rand) {
	for wait.Sleep(ctx, between(rng, 300*time.Millisecond, 3*time.Second)) {
		switch rng.IntN(8) {
		case 0:
			p.Cut()
			n.cuts.Add(1)
		case 1:
			n.stalls.Add(1)
			p.Handle(func(faults.Message) faults.Fault { return faults.Stall })
			wait.Sleep(ctx, between(rng, 500*time.Millisecond, 3*time.Second))
			p.Handle(nil)
			p.Cut()
		case 2, 3:
			n.stalls.Add(1)
			silence := []func(...faults.Direction){p.Silence, p.SilenceAll}[rng.IntN(2)]
			silence([][]faults.Direction{{faults.ToServer}, {faults.ToClient}, {faults.ToServer, faults.ToClient}}[rng.IntN(3)]...)
			wait.Sleep(ctx, between(rng, 500*time.Millisecond, 3*time.Second))
			p.Deliver()
		default:
			n.cuts.Add(1)
			at := 1 + rng.IntN(20)
			fault := []faults.Fault{faults.CutBefore, faults.CutWithin, faults.CutAfter}[rng.IntN(3)]
			way := []faults.Direction{faults.ToServer, faults.ToClient}[rng.IntN(2)]
			p.Handle(func(m faults.Message) faults.Fault {
				if m.Direction == way && m.N == at {
					return fault
				}
				return faults.Pass
			})
		}
	}
	p.Handle(nil)
	p.Cut()
}

func between(rng *rand.Rand, low, high time.Duration) time.Duration {
	return low + time.Duration(rng.Int64N(int64(high-low)))
}

// newRand returns a random number generator. Different values of actor give independent sequences.
// The same arguments always give the same sequence.
func newRand(seed, actor uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, actor)) //nolint:gosec // a run must be repeatable
}
