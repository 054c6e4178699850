// Package router has what the adapters for routers have in common. It imports no router.
package router

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/idem-go/idem/transports/idemhttp"
)

type contextKey[C any] struct{}

// Attach returns a copy of r that carries c, the router's object for the request.
func Attach[C any](r *http.Request, c C) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), contextKey[C]{}, c))
}

// Context returns the object that [Attach] has put into r.
func Context[C any](r *http.Request) (C, bool) {
	c, ok := r.Context().Value(contextKey[C]{}).(C)
	return c, ok
}

// WithPrincipal is [idemhttp.WithPrincipal] for a function of the router's object.
func WithPrincipal[C any](principal func(C) (string, error)) idemhttp.Option {
	if principal == nil {
		return idemhttp.WithPrincipal(nil)
	}
	return idemhttp.WithPrincipal(func(r *http.Request) (string, error) {
		c, ok := Context[C](r)
		if !ok {
			return "", errors.New("the request has not passed the adapter: use Middleware of the package whose WithPrincipal you use")
		}
		name, err := principal(c)
		return strings.Clone(name), err // Fiber reuses the memory of its strings
	})
}

// Fail replaces the response with that of an [idemhttp.HandlerFunc] that returns err.
func Fail(w http.ResponseWriter, r *http.Request, err error) {
	idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return err }).ServeHTTP(w, r)
}
