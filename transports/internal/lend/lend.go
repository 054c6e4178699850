// Package lend passes the context of a run to a handler that may leave contexts behind: in the messages that it
// publishes, or in the request that a router's other middlewares read afterwards. Such a context must keep the values
// that the handler has added, and must lose the run, its transaction and its end.
package lend

import (
	"context"
	"sync/atomic"
)

// Context is the context of a run. After [Context.End], its values are those of the caller's context.
type Context struct {
	context.Context //nolint:containedctx // it is a context itself

	caller context.Context //nolint:containedctx // see above
	ended  atomic.Bool
}

// New returns the context to give to a handler that runs with run, for a caller that has the context caller.
func New(run, caller context.Context) *Context { return &Context{Context: run, caller: caller} }

// Value implements [context.Context].
func (c *Context) Value(key any) any {
	switch {
	case key == c:
		return c
	case c.ended.Load():
		return context.WithoutCancel(c.caller).Value(key) // context.Cause must not find the caller's cause
	}
	return c.Context.Value(key)
}

// String keeps the values out of logs that print the context.
func (*Context) String() string { return "idem run" }

// End says that the run has ended.
func (c *Context) End() { c.ended.Store(true) }

// IsIn reports whether ctx is derived from c.
func (c *Context) IsIn(ctx context.Context) bool { return ctx.Value(c) != nil }

// Outlive returns what takes the place of ctx after the run. If ctx is derived from c, that is a context with the values
// of ctx, which ends with the caller's. Otherwise it is ctx.
func (c *Context) Outlive(ctx context.Context) context.Context {
	switch {
	case ctx == c:
		return c.caller
	case !c.IsIn(ctx):
		return ctx
	}
	return outliving{Context: c.caller, values: context.WithoutCancel(ctx)}
}

type outliving struct {
	context.Context //nolint:containedctx // it is a context itself

	values context.Context //nolint:containedctx // see above
}

func (o outliving) Value(key any) any { return o.values.Value(key) }
