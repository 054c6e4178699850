package testenv

import (
	"context"
	"sync/atomic"
)

// ChildCounter is a context that counts the derived contexts and callbacks that are waiting for it,
// so that a test can check that they were all canceled. It's never done itself.
type ChildCounter struct {
	context.Context

	done     chan struct{}
	children atomic.Int64
}

// CountChildren returns a ChildCounter with ctx's values.
func CountChildren(ctx context.Context) *ChildCounter {
	return &ChildCounter{Context: ctx, done: make(chan struct{})}
}

// Children returns the number of contexts and callbacks that are still waiting.
func (c *ChildCounter) Children() int64 { return c.children.Load() }

// Done returns a channel that differs from the embedded context's, because package context would
// otherwise register children with that context directly.
func (c *ChildCounter) Done() <-chan struct{} { return c.done }

// AfterFunc is how package context registers a child.
func (c *ChildCounter) AfterFunc(func()) (stop func() bool) {
	c.children.Add(1)

	return func() bool { return c.children.Add(-1) >= 0 }
}
