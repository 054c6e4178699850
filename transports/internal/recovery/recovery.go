// Package recovery turns panics into failures for the adapters that run handlers in their own
// goroutines. There, a panic would crash the process, and its redelivered message would crash the next.
package recovery

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/idem-go/idem/internal/base/callstack"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/internal/delivery"
)

// Handler returns a version of handle that returns a decision after a panic. If the panic came through
// package idemqueue, that package decides, and otherwise the message is retried.
func Handler[M any](handle func(context.Context, M) idemqueue.Decision) func(context.Context, M) idemqueue.Decision {
	return func(ctx context.Context, m M) (d idemqueue.Decision) {
		var judge atomic.Pointer[delivery.PanicJudge] // handle may pass m to several handlers at once
		about := delivery.MessageOf(ctx)
		about.Panicked = func(j delivery.PanicJudge) { judge.Store(&j) }

		returned := false
		defer func() {
			if !returned {
				d = decide(ctx, judge.Load(), fmt.Errorf("the handler panicked: %v", recover()))
			}
		}()
		d = handle(delivery.WithMessage(ctx, about), m)
		returned = true
		return d
	}
}

// decide must be called from the deferred function that recovered, so that the stack shows where the
// panic began. judge may be nil.
func decide(ctx context.Context, judge *delivery.PanicJudge, err error) idemqueue.Decision {
	if judge == nil {
		delivery.Logger(ctx).ErrorContext(ctx, "idemqueue: panic outside the wrapped handler; retrying the message",
			"message", delivery.MessageOf(ctx).Name(), "error", err, "stack", callstack.WithoutArguments())
		return idemqueue.Decision{Action: idemqueue.Retry, Err: err}
	}

	isDeadLetter, reason := (*judge)(ctx, err)
	if isDeadLetter {
		return idemqueue.Decision{Action: idemqueue.DeadLetter, Err: reason}
	}
	return idemqueue.Decision{Action: idemqueue.Retry, Err: reason}
}

// Dead returns a version of dead that returns an error after a panic, so that the dead letter doesn't
// count as stored.
func Dead[M any](dead func(context.Context, M, error) error) func(context.Context, M, error) error {
	return func(ctx context.Context, m M, reason error) (err error) {
		returned := false
		defer func() {
			if !returned {
				err = fmt.Errorf("the function for dead letters panicked: %v\n%s", recover(), callstack.WithoutArguments())
			}
		}()
		err = dead(ctx, m, reason)
		returned = true
		return err
	}
}
