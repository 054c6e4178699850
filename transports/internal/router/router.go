// Package router has what the adapters for routers have in common. It imports no router.
package router

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/lend"
)

type contextKey[C any] struct{}

// Attach returns a copy of r that carries the link, and c, the router's object for the request.
func Attach[C any](r *http.Request, c C, link *chain.Link) *http.Request {
	ctx := context.WithValue(r.Context(), contextKey[C]{}, c)
	return r.WithContext(context.WithValue(ctx, chain.Key{}, link))
}

// Context returns the object that [Attach] has put into r.
func Context[C any](r *http.Request) (C, bool) {
	c, ok := r.Context().Value(contextKey[C]{}).(C)
	return c, ok
}

// WithPrincipal is [idemhttp.WithPrincipal] for a function that takes the router's context object.
func WithPrincipal[C any](principal func(C) (string, error)) idemhttp.Option {
	if principal == nil {
		return idemhttp.WithPrincipal(nil)
	}
	return idemhttp.WithPrincipal(func(r *http.Request) (string, error) {
		c, ok := Context[C](r)
		if !ok {
			return "", errors.New("request did not pass through the router adapter; use Middleware and WithPrincipal from the same package")
		}
		name, err := principal(c)
		return strings.Clone(name), err // Fiber reuses the memory of its strings
	})
}

// Loan tracks the request that an adapter puts into the router's context object for the duration of a run. All middlewares
// share that object, so [Loan.Return] must take the run's context out of the request afterwards.
type Loan struct {
	Request *http.Request // for the rest of the chain

	originalRequest *http.Request
	runCtx          *lend.Context
}

// Lend returns the loan of inner, the request that the middleware has passed on in place of outer.
func Lend(inner, outer *http.Request) Loan {
	lent := lend.New(inner.Context(), outer.Context())
	return Loan{Request: inner.WithContext(lent), originalRequest: outer, runCtx: lent}
}

// Return ends the loan. left is the request that the chain has left in the router's context object. The result is the
// request for earlier middlewares: its context has the values that the chain has added, but not those of the run.
func (l Loan) Return(left *http.Request) *http.Request {
	if l.originalRequest.MultipartForm == nil && left.MultipartForm != nil { // so that net/http removes the form's temporary files
		l.originalRequest.MultipartForm = left.MultipartForm
	}
	return left.WithContext(l.runCtx.Outlive(left.Context()))
}

// Recycled reports whether the router has reused its context object for another request. That happens if a timeout has
// ended the request while the chain was running. left is the request that the object has now.
func (l Loan) Recycled(left *http.Request) bool {
	if l.originalRequest.Context().Err() == nil {
		return false
	}
	return left == nil || left.URL != l.Request.URL && !l.runCtx.IsIn(left.Context()) // the URL counts too: a handler may replace the context
}
