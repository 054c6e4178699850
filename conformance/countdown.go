package conformance

import (
	"context"
	"sync/atomic"
)

// countdownContext cancels itself after a number of calls to Done and Err. Clients check their
// context for each request, so this lets a case cancel between two requests that it can't see,
// regardless of the machine's speed.
type countdownContext struct {
	context.Context

	cancel     context.CancelFunc
	checksLeft atomic.Int64 // zero or negative unless the countdown is running
}

func newCountdownContext(parent context.Context) *countdownContext {
	ctx, cancel := context.WithCancel(parent)
	return &countdownContext{Context: ctx, cancel: cancel}
}

// cancelAfter starts the countdown.
func (c *countdownContext) cancelAfter(checks int) {
	c.checksLeft.Store(int64(checks))
	if checks == 0 {
		c.cancel()
	}
}

func (c *countdownContext) Done() <-chan struct{} {
	defer c.countCheck()
	return c.Context.Done()
}

func (c *countdownContext) Err() error {
	defer c.countCheck()
	return c.Context.Err()
}

func (c *countdownContext) countCheck() {
	if c.checksLeft.Add(-1) == 0 {
		c.cancel()
	}
}
