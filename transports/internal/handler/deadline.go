package handler

import (
	"context"
	"time"
)

type firmDeadlineKey struct{}

// WithFirmDeadline is like [context.WithDeadline], but the deadline also applies to the handlers of [Run], which otherwise outlast
// their request. It's for a process that is about to be killed, in which a handler gains nothing by continuing.
func WithFirmDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	return context.WithDeadline(context.WithValue(ctx, firmDeadlineKey{}, deadline), deadline)
}

// applyFirmDeadline returns a handler that runs under the request's firm deadline, if it has one.
func applyFirmDeadline[R any](request context.Context, handle func(context.Context) (R, error)) func(context.Context) (R, error) {
	deadline, ok := request.Value(firmDeadlineKey{}).(time.Time)
	if !ok {
		return handle
	}
	return func(ctx context.Context) (R, error) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return handle(ctx)
	}
}
