package wait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/internal/base/callstack"
)

// replyWaitAfterCancel is how long a request has to return once its context is done. From that
// point, a call can wait for a claim (25 ms), the grace period (50 ms), and the last request (25
// ms), for 100 ms in total.
const replyWaitAfterCancel = 25 * time.Millisecond

// Reply holds the results of a request.
type Reply[T any] struct {
	Result T
	Err    error
}

// Request calls send and returns its results. If send is still running 25 ms after ctx is done,
// Request abandons it and returns ctx's error. The request then continues, and may still take
// effect.
//
// If send panics in Request's own goroutine, where the program can't recover, that's the request's error.
func Request[T any](ctx context.Context, send func() (T, error)) (T, error) {
	if ctx.Done() == nil {
		return send()
	}
	replies := make(chan Reply[T], 1)
	go func() {
		GrowStack()
		result, err := Recovering(send)
		replies <- Reply[T]{result, err}
	}()
	r, ok := Receive(ctx, replies)
	if !ok {
		r.Err = ctx.Err()
	}
	return r.Result, r.Err
}

// ErrPanicked is wrapped by the error that [Recovering] makes of a panic.
var ErrPanicked = errors.New("the store's client panicked")

// Recovering calls send, and turns a panic into its error. Use it in a goroutine where the program can't
// recover, so that a bug in a tracer or another hook doesn't end the process.
func Recovering[T any](send func() (T, error)) (result T, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v\n%s", ErrPanicked, cause, callstack.WithoutArguments())
		}
	}()
	return send()
}

// Receive waits for a value from c. It gives up and returns false 25 ms after ctx is done.
func Receive[T any](ctx context.Context, c <-chan T) (value T, ok bool) {
	select {
	case value = <-c:
		return value, true
	case <-ctx.Done():
	}
	timer := time.NewTimer(replyWaitAfterCancel)
	defer timer.Stop()
	select {
	case value = <-c:
		return value, true
	case <-timer.C:
		return value, false
	}
}
