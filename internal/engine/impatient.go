package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

// impatient wraps a driver so that each request returns soon after its context ends, even if the
// wrapped driver keeps blocking. Some database clients ignore the context while the server does not
// answer.
type impatient struct{ driver.Driver }

// Claim implements [driver.Driver].
func (d impatient) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return wait.Request(ctx, func() (driver.ClaimResult, error) { return d.Driver.Claim(ctx, p) })
}

// Complete implements [driver.Driver].
func (d impatient) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return wait.Request(ctx, func() (driver.CompleteResult, error) { return d.Driver.Complete(ctx, p) })
}

// Release implements [driver.Driver].
func (d impatient) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return wait.Request(ctx, func() (driver.ReleaseResult, error) { return d.Driver.Release(ctx, p) })
}

// Renew implements [driver.Driver].
func (d impatient) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return wait.Request(ctx, func() (driver.RenewResult, error) { return d.Driver.Renew(ctx, p) })
}

// Inspect reads a record for a call. Like the other requests of a call, it returns soon after ctx ends.
func Inspect(ctx context.Context, d driver.Driver, key driver.Key) (driver.InspectResult, error) {
	inspector, ok := driver.As[driver.Inspector](d)
	if !ok {
		return driver.InspectResult{}, errors.ErrUnsupported
	}
	return wait.Request(ctx, func() (driver.InspectResult, error) { return inspector.Inspect(ctx, driver.InspectParams{Key: key}) })
}
