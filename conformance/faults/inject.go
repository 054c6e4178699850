package faults

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
)

// ErrInjected is returned by calls that [Inject] causes to fail.
var ErrInjected = errors.New("faults: injected")

// CallFault specifies what happens to a driver call.
type CallFault struct {
	Before bool          // the call fails without changing anything
	After  bool          // the call takes effect, but its reply is lost, so it returns an error
	Twice  bool          // the call is made twice and returns the second result
	Delay  time.Duration // how long to wait before the call, which is skipped if the context is done first
}

// Call identifies a driver call.
type Call struct {
	Method string // "Claim", "Complete", "Release", "Renew", or "Transact"
	N      int    // counts calls to this method, starting at 1
}

// Inject returns a driver that consults plan before each call to Claim, Complete, Release, Renew,
// and Transact, and applies the fault it returns. The plan is called concurrently.
//
// For Transact, Twice has no effect, and After simulates a lost commit reply by returning an error
// that wraps driver.ErrUnknown.
func Inject(d driver.Driver, plan func(Call) CallFault) driver.Driver {
	return &faultInjectingDriver{Driver: d, faultFor: plan, callsByMethod: map[string]int{}}
}

// Seeded returns a plan for [Inject] that applies one of the given faults to a random share of
// calls, between 0 and 1. The same seed always produces the same sequence of choices.
func Seeded(seed uint64, share float64, ways ...CallFault) func(Call) CallFault {
	var mu sync.Mutex
	rng := rand.New(rand.NewPCG(seed, seed))
	return func(Call) CallFault {
		mu.Lock()
		defer mu.Unlock()
		if len(ways) == 0 || rng.Float64() >= share {
			return CallFault{}
		}
		return ways[rng.IntN(len(ways))]
	}
}

// faultInjectingDriver is the driver that Inject returns. Its Unwrap method lets [driver.As] find
// the wrapped driver's optional interfaces.
type faultInjectingDriver struct {
	driver.Driver

	faultFor func(Call) CallFault

	mu            sync.Mutex
	callsByMethod map[string]int
}

var _ driver.Transactor = (*faultInjectingDriver)(nil)

func (d *faultInjectingDriver) Unwrap() driver.Driver { return d.Driver }

func (d *faultInjectingDriver) nextFault(method string) CallFault {
	d.mu.Lock()
	d.callsByMethod[method]++
	n := d.callsByMethod[method]
	d.mu.Unlock()
	return d.faultFor(Call{Method: method, N: n})
}

func callWithFault[R any](ctx context.Context, f CallFault, call func() (R, error)) (R, error) {
	var none R
	if f.Delay > 0 {
		t := time.NewTimer(f.Delay)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return none, ctx.Err()
		}
	}
	if f.Before {
		return none, ErrInjected
	}
	if f.Twice {
		_, _ = call()
	}
	res, err := call()
	if f.After {
		return none, ErrInjected
	}
	return res, err
}

func (d *faultInjectingDriver) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return callWithFault(ctx, d.nextFault("Claim"), func() (driver.ClaimResult, error) { return d.Driver.Claim(ctx, p) })
}

func (d *faultInjectingDriver) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return callWithFault(ctx, d.nextFault("Complete"), func() (driver.CompleteResult, error) { return d.Driver.Complete(ctx, p) })
}

func (d *faultInjectingDriver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return callWithFault(ctx, d.nextFault("Release"), func() (driver.ReleaseResult, error) { return d.Driver.Release(ctx, p) })
}

func (d *faultInjectingDriver) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return callWithFault(ctx, d.nextFault("Renew"), func() (driver.RenewResult, error) { return d.Driver.Renew(ctx, p) })
}

func (d *faultInjectingDriver) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	t, ok := driver.As[driver.Transactor](d.Driver)
	if !ok {
		return driver.TransactResult{}, errors.ErrUnsupported
	}
	f := d.nextFault("Transact")
	f.Twice = false
	res, err := callWithFault(ctx, f, func() (driver.TransactResult, error) { return t.Transact(ctx, p, fn) })
	if f.After && errors.Is(err, ErrInjected) {
		err = errors.Join(driver.ErrUnknown, err)
	}
	return res, err
}
