package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/wait"
)

// Resolve changes a record for a call. Like the other requests of a call, it has a time limit.
func Resolve(ctx context.Context, d driver.Driver, p driver.ResolveParams) (driver.ResolveResult, error) {
	resolver, ok := driver.As[driver.Resolver](d)
	if !ok {
		return driver.ResolveResult{}, errors.ErrUnsupported
	}
	return Limited(ctx, func(ctx context.Context) (driver.ResolveResult, error) { return resolver.Resolve(ctx, p) })
}

// Limited sends a request of a call to an optional interface of a driver, with a time limit.
func Limited[T any](ctx context.Context, send func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return wait.Request(ctx, func() (T, error) { return send(ctx) })
}
