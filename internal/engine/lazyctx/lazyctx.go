// Package lazyctx provides cancellable contexts that put off allocating until
// somebody waits for them to end. Most functions never wait, but
// [context.WithCancel] always allocates.
package lazyctx

import (
	"context"
	"sync/atomic"
	"time"
)

// Context is a child of the context Parent. [Context.Cancel] ends it. Set
// Parent before you use the Context.
type Context struct {
	Parent context.Context //nolint:containedctx // it is a context

	child atomic.Pointer[cancelContext] // nil until somebody waits for the end of the context, or the context ends
}

// cancelContext is the standard cancellable context that a Context creates on demand and delegates to.
type cancelContext struct {
	context.Context //nolint:containedctx // it is a context

	cancel context.CancelCauseFunc
}

// sharedCancelledChild is the child of all contexts that end before somebody waits for them, so
// that ending them allocates nothing.
var sharedCancelledChild = func() *cancelContext {
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(nil)
	return &cancelContext{ctx, cancel}
}()

// Cancel ends the context. If cause is not nil, [context.Cause] returns it.
// Only the first call has an effect.
func (c *Context) Cancel(cause error) {
	// A context whose parent has ended keeps the error of its parent.
	if cause == nil && c.Parent.Err() == nil && c.child.CompareAndSwap(nil, sharedCancelledChild) {
		return
	}
	c.ensureChild().cancel(cause)
}

// Deadline implements [context.Context].
func (c *Context) Deadline() (time.Time, bool) { return c.Parent.Deadline() }

// Done implements [context.Context].
func (c *Context) Done() <-chan struct{} { return c.ensureChild().Done() }

// Err implements [context.Context].
func (c *Context) Err() error {
	if child := c.child.Load(); child != nil {
		return child.Err()
	}
	return c.Parent.Err()
}

// Value implements [context.Context].
func (c *Context) Value(key any) any {
	if child := c.child.Load(); child != nil && child != sharedCancelledChild {
		return child.Value(key)
	}
	return c.Parent.Value(key)
}

// ensureChild returns the child. It makes one if there is none.
func (c *Context) ensureChild() *cancelContext {
	if child := c.child.Load(); child != nil {
		return child
	}
	ctx, cancel := context.WithCancelCause(c.Parent)
	if made := (&cancelContext{ctx, cancel}); c.child.CompareAndSwap(nil, made) {
		return made
	}
	cancel(nil) // another goroutine has made the child
	return c.child.Load()
}
