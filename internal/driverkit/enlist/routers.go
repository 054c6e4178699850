package enlist

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// requestContextFinders has one function for each router that the program links. It's written only
// while packages are initialized.
var requestContextFinders []func(context.Context) context.Context

// RegisterRouter is for a router whose own context object implements [context.Context] but hides
// the request's context, as gin's and Fiber's do. Many handlers pass that object down, and Enlist
// would take it for a request without a key and protect nothing.
//
// find returns the request's context if its argument is derived from such an object, and otherwise
// nil. Call RegisterRouter from an init function.
func RegisterRouter(find func(context.Context) context.Context) {
	requestContextFinders = append(requestContextFinders, find)
}

type routerCopyKey struct{}

// BehindCopy marks the request's context that a finder returns for a copy of the router's own
// context. A copy belongs to its request for good, whereas the router reuses the original.
func BehindCopy(request context.Context) context.Context {
	return context.WithValue(request, routerCopyKey{}, true)
}

// IsRouterCopy reports whether ctx is derived from a copy of a router's own context.
func IsRouterCopy(ctx context.Context) bool {
	for _, find := range requestContextFinders {
		if request := find(ctx); request != nil {
			return request.Value(routerCopyKey{}) != nil
		}
	}
	return false
}

// FindRun returns the innermost run that ctx belongs to, or nil. It also looks behind a router's
// own context.
func FindRun(ctx context.Context) Run {
	if run, ok := ctx.Value(RunKey{}).(Run); ok {
		return run
	}
	for _, find := range requestContextFinders {
		if request := find(ctx); request != nil {
			run, _ := request.Value(RunKey{}).(Run)
			return run
		}
	}
	return nil
}

// HiddenTransaction returns the request's context if it carries a transaction that ctx, a router's
// own context, hides. Otherwise, it returns nil.
func HiddenTransaction(ctx context.Context) context.Context {
	if ctx.Value(RunKey{}) != nil || ctx.Value(driver.TransactionKey{}) != nil {
		return nil
	}
	for _, find := range requestContextFinders {
		if request := find(ctx); request != nil && request.Value(driver.TransactionKey{}) != nil {
			return request
		}
	}
	return nil
}
