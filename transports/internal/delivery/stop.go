package delivery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/wait"
)

// DefaultStopLimit is how long handlers may run after a stop. It leaves a third of the 30 seconds that Kubernetes and
// Watermill wait, to record the outcomes and to tell the broker.
const DefaultStopLimit = 20 * time.Second

type (
	stopGracePeriodKey   struct{} // a time.Duration
	consumerContextKey   struct{} // the context whose end stops the consumer
	handlerStartLimitKey struct{} // a Limit
)

// WithStopLimit returns a context that carries the limit for [Finishing].
func WithStopLimit(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, stopGracePeriodKey{}, d)
}

// Finishing returns the context for the handlers of a consumer that is stopped by the end of stop. It has the values of
// stop, and ends when the limit has passed after the stop.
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

// FinishingMessage is like [Finishing], for the context of one message. The deadline of that context is a time limit for
// the handler, so the returned context keeps it.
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

// FinishingIfAsked calls [FinishingMessage] if ctx has a limit from [WithStopLimit] that no adapter has applied.
func FinishingIfAsked(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Value(stopGracePeriodKey{}) == nil || ctx.Value(consumerContextKey{}) != nil {
		return ctx, func() {}
	}
	return FinishingMessage(ctx)
}

// UntilStop returns a context that is cancelled as soon as the consumer is stopped, unless [Begin] was called with it
// before. So a stop ends the wait for a store or a key, but not a handler.
func UntilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	stop, ok := ctx.Value(consumerContextKey{}).(context.Context)
	if !ok {
		return ctx, func() {}
	}

	ctx, cancel := context.WithCancel(ctx)
	limit := Limit{stopTimer: sync.OnceValue(context.AfterFunc(stop, cancel)), cancel: cancel}
	if stop.Err() != nil {
		cancel() // AfterFunc cancels asynchronously, and by then a request to the store may have been sent
	}
	return context.WithValue(ctx, handlerStartLimitKey{}, limit), func() { limit.End() }
}

// Begin is [Limit.Begin] for the context of [UntilStop].
func Begin(ctx context.Context) error {
	if limit, ok := ctx.Value(handlerStartLimitKey{}).(Limit); ok {
		return limit.Begin(ctx)
	}
	return nil
}
