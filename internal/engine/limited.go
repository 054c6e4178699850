package engine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/traits"
	"github.com/idem-go/idem/internal/wait"
)

// errSilent is the error of a request that has reached its time limit. The request may still take effect.
var errSilent = errors.New("the store has not answered")

// limited wraps a driver so that each request has a time limit, which [wait.SilenceIn] finds in its context. A request
// also returns soon after its context has ended, even if the driver keeps blocking.
type limited struct {
	driver.Driver

	traits       traits.Traits
	obeysContext bool
	prober       prober
}

func newLimited(d driver.Driver) *limited {
	l := &limited{Driver: d, traits: traits.Of(d), obeysContext: d.Capabilities().ObeysContext}
	l.prober.store, _ = driver.As[driver.Inspector](Base(d))
	return l
}

// Claim implements [driver.Driver].
func (d *limited) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return limit(ctx, d, d.traits.ClaimWait, func(ctx context.Context) (driver.ClaimResult, error) { return d.Driver.Claim(ctx, p) })
}

// Complete implements [driver.Driver].
func (d *limited) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return limit(ctx, d, 0, func(ctx context.Context) (driver.CompleteResult, error) { return d.Driver.Complete(ctx, p) })
}

// Release implements [driver.Driver].
func (d *limited) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return limit(ctx, d, 0, func(ctx context.Context) (driver.ReleaseResult, error) { return d.Driver.Release(ctx, p) })
}

// Renew implements [driver.Driver].
func (d *limited) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return limit(ctx, d, 0, func(ctx context.Context) (driver.RenewResult, error) { return d.Driver.Renew(ctx, p) })
}

// Inspect reads a record for a call. It has the limits of the other requests of a call, and as many tries as a claim.
func Inspect(ctx context.Context, d driver.Driver, key driver.Key) (res driver.InspectResult, err error) {
	inspector, ok := driver.As[driver.Inspector](d)
	if !ok {
		return res, errors.ErrUnsupported
	}
	l := newLimited(d)
	for try := 1; ; try++ {
		res, err = limit(wait.WithSilence(ctx, wait.SilenceOf(century, try)), l, 0, func(ctx context.Context) (driver.InspectResult, error) {
			return inspector.Inspect(ctx, driver.InspectParams{Key: key})
		})
		if !errors.Is(err, errSilent) || try == claimTries {
			return res, err
		}
	}
}

// limit sends one request. extra is how long the store may hold back its answer on purpose.
func limit[T any](ctx context.Context, d *limited, extra time.Duration, send func(context.Context) (T, error)) (res T, err error) {
	if d.traits.LimitsRequests {
		return obey(ctx, d, send)
	}

	silence := wait.SilenceIn(ctx) + extra
	once, cancel := d.limitedContext(ctx, silence)
	defer cancel()
	res, err = obey(once, d, send)
	if err == nil || isFinal(err) || hasEnded(ctx) || !hasEnded(once) && !isTimeout(err) {
		return res, err
	}

	d.prober.await(ctx)
	if hasEnded(once) { // the caller's context has not ended, so the error must not say that
		err = fmt.Errorf("%w within %v: %s", errSilent, silence, err.Error())
	}
	return res, err
}

// limitedContext returns a context that ends when its request is given up.
func (d *limited) limitedContext(ctx context.Context, silence time.Duration) (context.Context, context.CancelFunc) {
	if d.traits.NeedsDeadline {
		return context.WithTimeout(ctx, silence)
	}
	once, cancel := context.WithTimeout(ctx, silence+wait.Longest/2)
	stop := d.prober.watch(once, silence, cancel)
	return once, func() {
		stop()
		cancel()
	}
}

// obey calls send, and returns soon after ctx has ended.
func obey[T any](ctx context.Context, d *limited, send func(context.Context) (T, error)) (T, error) {
	if d.obeysContext {
		return send(ctx)
	}
	return wait.Request(ctx, func() (T, error) { return send(ctx) })
}

// hasEnded is true a moment before ctx.Err is set, because a socket with the same deadline may notice it first.
func hasEnded(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(deadline)
}

// isTimeout reports whether a limit of the client has ended a request.
func isTimeout(err error) bool {
	network, ok := errs.As[*net.OpError](err)
	return ok && network.Timeout() && network.Op != "dial"
}
