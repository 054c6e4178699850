package faults

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

// WithPoints returns a driver that calls c.Point before and after each call to Claim, Complete,
// Release, Renew, and Transact, as well as around the function passed to Transact. The points are
// named "before Claim", "after Claim", "before the function", and so on. If c is nil, WithPoints
// returns d.
func WithPoints(d driver.Driver, c *Crasher) driver.Driver {
	if c == nil {
		return d
	}
	return &crashPointDriver{Driver: d, crasher: c}
}

// crashPointDriver is the driver that WithPoints returns. Its Unwrap method lets [driver.As] find
// the wrapped driver's optional interfaces.
type crashPointDriver struct {
	driver.Driver

	crasher *Crasher
}

var _ driver.Transactor = (*crashPointDriver)(nil)

func (p *crashPointDriver) Unwrap() driver.Driver { return p.Driver }

func (p *crashPointDriver) crashPointsAround(call string) (after func()) {
	p.crasher.Point("before " + call)
	return func() { p.crasher.Point("after " + call) }
}

func (p *crashPointDriver) Claim(ctx context.Context, q driver.ClaimParams) (driver.ClaimResult, error) {
	defer p.crashPointsAround("Claim")()
	return p.Driver.Claim(ctx, q)
}

func (p *crashPointDriver) Complete(ctx context.Context, q driver.CompleteParams) (driver.CompleteResult, error) {
	defer p.crashPointsAround("Complete")()
	return p.Driver.Complete(ctx, q)
}

func (p *crashPointDriver) Release(ctx context.Context, q driver.ReleaseParams) (driver.ReleaseResult, error) {
	defer p.crashPointsAround("Release")()
	return p.Driver.Release(ctx, q)
}

func (p *crashPointDriver) Renew(ctx context.Context, q driver.RenewParams) (driver.RenewResult, error) {
	defer p.crashPointsAround("Renew")()
	return p.Driver.Renew(ctx, q)
}

func (p *crashPointDriver) Transact(ctx context.Context, q driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	t, ok := driver.As[driver.Transactor](p.Driver)
	if !ok {
		return driver.TransactResult{}, errors.ErrUnsupported
	}
	defer p.crashPointsAround("Transact")()
	return t.Transact(ctx, q, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		defer p.crashPointsAround("the function")()
		return fn(ctx, claim)
	})
}
