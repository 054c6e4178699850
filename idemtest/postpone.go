package idemtest

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/resume"
)

// lapsedPostponementDriver is a driver whose postponements end at once, as the leases of the simulation do. Resume postpones a key
// for a lease before it claims the key. If its process dies in between, the next Resume must find the key without waiting.
type lapsedPostponementDriver struct {
	driver.Driver
	driver.Resumer
}

func withLapsedPostponements(store driver.Driver) driver.Driver {
	resumer, ok := driver.As[driver.Resumer](store)
	if !ok {
		return store
	}
	return &lapsedPostponementDriver{Driver: store, Resumer: resumer}
}

func (d *lapsedPostponementDriver) Unwrap() driver.Driver { return d.Driver }

func (d *lapsedPostponementDriver) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	if p.For <= resume.MaxAge { // a key that is postponed for longer waits for its caller, and Resume must leave it alone
		p.For = time.Nanosecond
	}
	return d.Resumer.Postpone(ctx, p)
}
