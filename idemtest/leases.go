package idemtest

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
)

// leases makes a lease last for as long as its process acts. In the real store below, each lease expires at once, so no
// schedule waits for a clock.
type leases struct {
	driver.Driver

	process *Process
}

// owner is a process that runs a key.
type owner struct {
	process *Process
	claim   driver.ClaimParams
}

func (l *leases) Unwrap() driver.Driver { return l.Driver }

func (l *leases) Claim(ctx context.Context, claim driver.ClaimParams) (driver.ClaimResult, error) {
	p := l.process
	if res, running := p.findOwner(claim); running {
		return res, nil
	}

	res, err := l.Driver.Claim(ctx, claim)
	if err == nil {
		p.noteClaim(claim, res)
	}
	return res, err
}

func (l *leases) Complete(ctx context.Context, params driver.CompleteParams) (driver.CompleteResult, error) {
	res, err := l.Driver.Complete(ctx, params)
	what := "records the outcome"
	if params.To == driver.StateUncertain {
		what = "records an unknown outcome"
	}
	l.process.noteEnd(params.Key, what, err)
	if err == nil && params.To == driver.StateUncertain {
		l.process.world.update(func() { l.process.world.unknown[params.Key] = true })
	}
	l.process.noteStep(params.Key, true, err)
	return res, err
}

func (l *leases) Release(ctx context.Context, params driver.ReleaseParams) (driver.ReleaseResult, error) {
	res, err := l.Driver.Release(ctx, params)
	l.process.noteEnd(params.Key, "releases the key", err)
	l.process.noteStep(params.Key, false, err)
	return res, err
}

// findOwner answers a claim of a key that somebody else runs. A duplicate that asks again is waiting for a process that
// stands still for it, so it ends there.
func (p *Process) findOwner(claim driver.ClaimParams) (res driver.ClaimResult, running bool) {
	w := p.world
	singleWriter := w.store.Capabilities().SingleWriter
	waits := false

	w.update(func() {
		o, owned := w.owners[claim.Key]
		for _, call := range w.joined { // its transaction still holds the key
			if call.claim.Key == claim.Key && call.process != p {
				o, owned = call.owner, true
			}
		}
		running = owned && o.claim.Token != claim.Token
		for _, other := range w.processes {
			running = running || singleWriter && other != p && other.transactions > 0
		}
		if !running {
			return
		}

		res = driver.ClaimResult{
			Decision: driver.DecisionInFlight, Fingerprint: o.claim.Fingerprint, OnLapse: o.claim.OnLapse, LeaseLeft: claim.Lease, Format: claim.Format,
		}
		p.refusals++
		waits = p.duplicate && p.refusals > 1
		if p.refusals == 1 {
			p.logKeyf(claim.Key, "finds the key%s in progress", ofStep(claim.Key))
		}
	})

	if waits {
		p.die()
	}
	return res, running
}

func (p *Process) noteClaim(claim driver.ClaimParams, res driver.ClaimResult) {
	w := p.world
	w.update(func() {
		w.fences[res.Fence] = true
		p.uncertain = res.Decision == driver.DecisionUncertain
		delete(w.unknown, claim.Key)
		if laterName(claim.Key) != "" {
			w.bookkeeping[engine.LastFailureKey(claim.Key)] = true
		}
		switch step := ofStep(claim.Key); res.Decision {
		case driver.DecisionClaimed:
			w.claimed = true
			w.scheduled = w.scheduled || laterName(claim.Key) != ""
			w.resumable = w.resumable || laterName(claim.Key) == "" && len(claim.Input) > 0
			w.owners[claim.Key] = owner{p, claim}
			if step == "" {
				p.logKeyf(claim.Key, "claims the key")
			}
		case driver.DecisionCompleted:
			w.replayed = w.replayed || step != ""
			p.logKeyf(claim.Key, "finds the outcome%s", step)
		case driver.DecisionUncertain:
			w.unknown[claim.Key] = true
			p.logKeyf(claim.Key, "finds an unknown outcome%s", step)
		default:
		}
	})
}

func (p *Process) noteEnd(key driver.Key, what string, err error) {
	p.world.update(func() {
		if p.world.owners[key].process == p {
			delete(p.world.owners, key)
		}
		if err == nil {
			p.logKeyf(key, "%s%s", what, ofStep(key))
		}
	})
}

// holdsOnlyLeases reports whether the process has a lease, and no transaction, which would not expire.
func (p *Process) holdsOnlyLeases() bool {
	p.world.mu.Lock()
	defer p.world.mu.Unlock()
	for _, o := range p.world.owners {
		if o.process == p {
			return p.transactions == 0
		}
	}
	return false
}

// loseLeases ends the leases of the process.
func (p *Process) loseLeases() {
	w := p.world
	w.update(func() {
		for key, o := range w.owners {
			if o.process == p {
				p.lost = append(p.lost, key)
				delete(w.owners, key)
			}
		}
	})
	time.Sleep(2 * w.store.Capabilities().ClockPrecision) // the store rounds the shortest lease up to one tick
}
