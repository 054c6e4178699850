package handler

import (
	"context"
	"time"
)

type firmDeadlineKey struct{}

// WithFirmDeadline sets a deadline that reaches even the handlers called by [Run], which normally
// outlive their request. It's for a process that's about to be killed, as on Lambda, where a
// handler gains nothing by continuing.
func WithFirmDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	return context.WithDeadline(context.WithValue(ctx, firmDeadlineKey{}, deadline), deadline)
}

// applyFirmDeadline restores the request's firm deadline, if it has one, in a handler whose context
// is otherwise detached from the request.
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
