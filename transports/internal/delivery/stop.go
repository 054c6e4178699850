package delivery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
)

// DefaultStopLimit is how long handlers may keep running after their consumer is stopped.
// Kubernetes and Watermill wait 30 seconds, so this leaves 10 to store the outcomes and tell the
// broker.
const DefaultStopLimit = 20 * time.Second

type (
	stopGracePeriodKey   struct{} // a time.Duration
	consumerContextKey   struct{} // the context whose cancellation stops the consumer
	handlerStartLimitKey struct{} // a Limit
)

// WithStopLimit overrides [DefaultStopLimit] for the consumer that runs with the returned context.
func WithStopLimit(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, stopGracePeriodKey{}, d)
}

// Finishing returns a context that gives running handlers time to finish when their consumer stops.
// It has the values of stop, but stays alive until the stop limit elapses after stop is done.
func Finishing(stop context.Context) (context.Context, context.CancelFunc) {
	limit, ok := stop.Value(stopGracePeriodKey{}).(time.Duration)
	if !ok {
		limit = DefaultStopLimit
	}

	ctx, cancel := context.WithCancelCause(context.WithoutCancel(stop))
	unwatch := context.AfterFunc(stop, func() {
		if wait.Sleep(ctx, limit) {
			cancel(fmt.Errorf("handler did not finish within %v after the consumer was stopped: %w", limit, context.Canceled))
		}
	})
	return context.WithValue(ctx, consumerContextKey{}, stop), func() {
		unwatch()
		cancel(nil)
	}
}

// FinishingMessage gives a single message's handler time to finish after stop is canceled. Unlike
// [Finishing], it keeps stop's deadline, because a deadline on one message is the handler's
// timeout.
func FinishingMessage(stop context.Context) (context.Context, context.CancelFunc) {
	ctx, end := Finishing(stop)
	deadline, limited := stop.Deadline()
	if !limited {
		return ctx, end
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	return ctx, func() {
		cancel()
		end()
	}
}

// FinishingIfAsked makes idemqueue.StopWithin work for callers that don't use an adapter. It
// returns ctx unchanged if no stop limit was set or an adapter already applied it.
func FinishingIfAsked(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Value(stopGracePeriodKey{}) == nil || ctx.Value(consumerContextKey{}) != nil {
		return ctx, func() {}
	}
	return FinishingMessage(ctx)
}

// UntilStop returns a context that's canceled as soon as the consumer stops, unless [Begin] was
// called first. This way, stopping ends any wait for the store or a key, but doesn't interrupt a
// running handler.
func UntilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	stop, ok := ctx.Value(consumerContextKey{}).(context.Context)
	if !ok {
		return ctx, func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	limit := Limit{stopTimer: sync.OnceValue(context.AfterFunc(stop, cancel)), cancel: cancel}
	if stop.Err() != nil {
		// AfterFunc cancels asynchronously, which could be too late to prevent a request to the
		// store.
		cancel()
	}
	return context.WithValue(ctx, handlerStartLimitKey{}, limit), func() { limit.End() }
}

// Begin marks the start of a handler, so that the context from [UntilStop] is no longer canceled by
// a stop. If the consumer already stopped, it returns an error, and the handler must not be called.
func Begin(ctx context.Context) error {
	if limit, ok := ctx.Value(handlerStartLimitKey{}).(Limit); ok {
		return limit.Begin(ctx)
	}
	return nil
}
