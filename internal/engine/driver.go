package engine

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/traits"
	"github.com/idem-go/idem/internal/wait"
)

// timeLimitedDriver sends one try of a request, with the time limit that [wait.ReplyTimeoutIn] finds in its context. It keeps the
// methods of the driver as values, which would otherwise be allocated for each request.
type timeLimitedDriver struct {
	store     *request.Store // nil if the driver is ephemeral
	claimWait time.Duration  // see [traits.Traits]

	claim    func(context.Context, driver.ClaimParams) (driver.ClaimResult, error)
	complete func(context.Context, driver.CompleteParams) (driver.CompleteResult, error)
	release  func(context.Context, driver.ReleaseParams) (driver.ReleaseResult, error)
	renew    func(context.Context, driver.RenewParams) (driver.RenewResult, error)
}

func newTimeLimitedDriver(d driver.Driver) *timeLimitedDriver {
	l := &timeLimitedDriver{claimWait: traits.Of(d).ClaimWait, claim: d.Claim, complete: d.Complete, release: d.Release, renew: d.Renew}
	if !d.Capabilities().Ephemeral {
		l.store = request.NewStore(d, Base(d))
	}
	return l
}

// Claim is [driver.Driver.Claim].
func (d *timeLimitedDriver) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return request.Send(wait.WithReplyTimeout(ctx, wait.ReplyTimeoutIn(ctx)+d.claimWait), d.store, request.Update, d.claim, p, nil)
}

// Complete is [driver.Driver.Complete].
func (d *timeLimitedDriver) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return request.Send(ctx, d.store, request.Update, d.complete, p, nil)
}

// Release is [driver.Driver.Release].
func (d *timeLimitedDriver) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return request.Send(ctx, d.store, request.Update, d.release, p, nil)
}

// Renew is [driver.Driver.Renew].
func (d *timeLimitedDriver) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return request.Send(ctx, d.store, request.Update, d.renew, p, nil)
}

// Inspect reads a record for a call.
func (e *Engine) Inspect(ctx context.Context, key driver.Key) (driver.InspectResult, error) {
	if e.timeLimited.store == nil {
		return Inspect(ctx, e.fullDriver, key)
	}
	return inspect(ctx, e.fullDriver, e.timeLimited.store, key)
}

// Inspect is [Engine.Inspect] for infrequent reads. Each call has a separate probe for dead connections.
func Inspect(ctx context.Context, d driver.Driver, key driver.Key) (driver.InspectResult, error) {
	return inspect(ctx, d, request.NewStore(d, Base(d)), key)
}

func inspect(ctx context.Context, d driver.Driver, store *request.Store, key driver.Key) (driver.InspectResult, error) {
	inspector, ok := driver.As[driver.Inspector](d)
	if !ok {
		return driver.InspectResult{}, errors.ErrUnsupported
	}
	return request.Send(wait.WithReplyTimeout(ctx, wait.ReplyTimeout), store, request.Read, inspector.Inspect, driver.InspectParams{Key: key}, nil)
}

// Resolve changes a record for a call.
func Resolve(ctx context.Context, d driver.Driver, p driver.ResolveParams) (driver.ResolveResult, error) {
	resolver, ok := driver.As[driver.Resolver](d)
	if !ok {
		return driver.ResolveResult{}, errors.ErrUnsupported
	}
	return Once(ctx, resolver.Resolve, p)
}

// Once sends a request of a call to an optional interface of a driver, and does not repeat it.
func Once[P, R any](ctx context.Context, send func(context.Context, P) (R, error), p P) (R, error) {
	return request.Send(ctx, nil, request.Once, send, p, nil)
}

// beginSimulatedCall tells a [Simulation] that a call begins. Call leave when the call returns.
func (e *Engine) beginSimulatedCall(ctx context.Context) (leave func()) {
	if e.simulation == nil {
		return func() {}
	}
	return e.simulation.Begin(ctx)
}

// withDriverContextValues adds to the context of a caller what only the driver knows: the transaction that the program has begun
// with its client, and the [Simulation] that the driver belongs to.
func (e *Engine) withDriverContextValues(ctx context.Context) context.Context {
	if e.simulation != nil {
		ctx = WithSimulation(ctx, e.simulation)
	}
	if e.txFinder != nil {
		ctx = e.txFinder.FindTransaction(ctx)
	}
	return ctx
}

// Base returns the driver that d wraps, removing every layer of wrapping, or d itself if it wraps
// none.
func Base(d driver.Driver) driver.Driver {
	for {
		w, ok := d.(interface{ Unwrap() driver.Driver })
		if !ok || w.Unwrap() == nil {
			return d
		}
		d = w.Unwrap()
	}
}
