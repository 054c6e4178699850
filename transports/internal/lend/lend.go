// Package lend passes the context of a run to a handler that may keep derived contexts after the run: in the messages that
// it publishes, or in the request that a router's other middlewares read afterwards. Such a context must keep the values
// that the handler has added, and must lose the attempt, the transaction and the cancellation of the run.
package lend

import (
	"context"
	"reflect"
)

// Context is the context of a run, marked so that the contexts derived from it can be recognised.
type Context struct {
	context.Context //nolint:containedctx // it is a context itself

	callerCtx context.Context //nolint:containedctx // the context of the caller, outside the run
}

// New returns the context to give to a handler that runs with run, for a caller that has the context caller.
func New(run, caller context.Context) *Context { return &Context{Context: run, callerCtx: caller} }

// Value implements [context.Context].
func (c *Context) Value(key any) any {
	if key == c {
		return c
	}
	return c.Context.Value(key)
}

// String keeps the values out of logs that print the context.
func (*Context) String() string { return "idem run" }

// IsIn reports whether ctx is derived from c.
func (c *Context) IsIn(ctx context.Context) bool { return ctx.Value(c) != nil }

// Outlive returns the context that replaces ctx after the run. If ctx is derived from c, the result is the caller's context
// with the values that were added to c. Otherwise the result is ctx.
func (c *Context) Outlive(ctx context.Context) context.Context {
	switch {
	case ctx == c:
		return c.callerCtx
	case !c.IsIn(ctx):
		return ctx
	}
	return contextWithHandlerValues{Context: c.callerCtx, handlerCtx: context.WithoutCancel(ctx), runCtx: context.WithoutCancel(c)}
}

// contextWithHandlerValues is the caller's context with the values that the handler has added, but without those of the run.
type contextWithHandlerValues struct {
	context.Context //nolint:containedctx // it is a context itself

	handlerCtx, runCtx context.Context //nolint:containedctx // contextWithHandlerValues looks up values in both
}

// Value returns the caller's value, unless the handler has set another. All values that a run adds are comparable.
func (o contextWithHandlerValues) Value(key any) any {
	value := o.handlerCtx.Value(key)
	if reflect.ValueOf(value).Comparable() && value == o.runCtx.Value(key) {
		return o.Context.Value(key)
	}
	return value
}
