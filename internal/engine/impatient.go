package engine

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
)

// impatient wraps a driver so that each request returns soon after its context ends, even if the
// wrapped driver keeps blocking. Some database clients ignore the context while the server does not
// answer.
type impatient struct{ driver.Driver }

// Claim implements [driver.Driver].
func (d impatient) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return within(ctx, func() (driver.ClaimResult, error) { return d.Driver.Claim(ctx, p) })
}

// Complete implements [driver.Driver].
func (d impatient) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return within(ctx, func() (driver.CompleteResult, error) { return d.Driver.Complete(ctx, p) })
}

// Release implements [driver.Driver].
func (d impatient) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return within(ctx, func() (driver.ReleaseResult, error) { return d.Driver.Release(ctx, p) })
}

// Renew implements [driver.Driver].
func (d impatient) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return within(ctx, func() (driver.RenewResult, error) { return d.Driver.Renew(ctx, p) })
}

// Inspect reads a record for a call. Like the other requests of a call, it returns soon after ctx ends.
func Inspect(ctx context.Context, d driver.Driver, key driver.Key) (driver.InspectResult, error) {
	inspector, ok := driver.As[driver.Inspector](d)
	if !ok {
		return driver.InspectResult{}, errors.ErrUnsupported
	}
	return within(ctx, func() (driver.InspectResult, error) { return inspector.Inspect(ctx, driver.InspectParams{Key: key}) })
}

// reply holds the results of a request.
type reply[T any] struct {
	result T
	err    error
}

// within calls request and returns its results. Once ctx ends, it waits at most
// cancelWait. If the request has still not returned, within returns the error of ctx. The
// request then continues, and may still take effect.
func within[T any](ctx context.Context, request func() (T, error)) (T, error) {
	if ctx.Done() == nil {
		return request()
	}
	replies := make(chan reply[T], 1)
	go func() {
		result, err := request()
		replies <- reply[T]{result, err}
	}()
	r, ok := receive(ctx, replies)
	if !ok {
		r.err = ctx.Err()
	}
	return r.result, r.err
}

// cancelWait is how long the engine waits for a driver after the context of a request has
// ended. After the end of its context, a call can wait for a claim (25 ms), for the grace
// period (50 ms) and for the last request (25 ms), 100 ms in total.
const cancelWait = 25 * time.Millisecond

// receive returns a value from c. ok is false if no value arrives within cancelWait after
// ctx ends.
func receive[T any](ctx context.Context, c <-chan T) (value T, ok bool) {
	select {
	case value = <-c:
		return value, true
	case <-ctx.Done():
	}
	timer := time.NewTimer(cancelWait)
	defer timer.Stop()
	select {
	case value = <-c:
		return value, true
	case <-timer.C:
		return value, false
	}
}
