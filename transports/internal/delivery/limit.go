package delivery

import (
	"context"
	"sync"
	"time"

	"github.com/idem-go/idem"
)

// Limit limits the time until a handler begins, but not the time that it runs.
type Limit struct {
	stopTimer func() bool
	cancel    context.CancelFunc
}

// NewLimit returns a context that is cancelled unless [Limit.Begin] is called within d.
func NewLimit(ctx context.Context, d time.Duration) (context.Context, Limit) {
	ctx, cancel := context.WithCancel(ctx)
	return ctx, Limit{stopTimer: sync.OnceValue(time.AfterFunc(d, cancel).Stop), cancel: cancel}
}

// Begin stops the timer. If the limit has already passed, Begin releases the key of the run in ctx, and returns an error:
// the handler must not be called.
func (l Limit) Begin(ctx context.Context) error {
	if l.stopTimer() {
		return nil
	}
	l.cancel() // the timer has fired, but may not have cancelled the context yet
	if attempt, ok := idem.FromContext(ctx); ok {
		_ = attempt.NoEffect() // fails under ExactlyOnce, where the returned error rolls the transaction back
	}
	return context.Canceled
}

// End cancels the context, and reports whether the limit had passed before a handler began.
func (l Limit) End() (passed bool) {
	l.cancel()
	return !l.stopTimer()
}
