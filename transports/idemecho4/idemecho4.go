// Package idemecho4 adapts the middleware of package idemhttp to echo v4. The options and the rules are those of idemhttp.
package idemecho4

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/router"
)

// Middleware runs the handlers after it inside protect, the result of [idemhttp.New]. Add it after recovery and
// authentication. The transaction of an ExactlyOnce request is in c.Request().Context().
//
// The error of a handler goes back to the earlier middlewares and to Echo.HTTPErrorHandler, also in a replay. idem stores
// an [echo.HTTPError] that has only a status and a text, and the errors that the operation names with [idem.Replayable]
// or [idem.ReplayableSentinel]. For any other permanent error, it calls HTTPErrorHandler once more, and stores that
// response. In a replay, HTTPErrorHandler then runs after the response has been sent, so let it return if the response is
// committed. Under [idem.New], an error that you have not declared permanent is not stored, whatever its response is.
//
// If your error handler compares errors with a variable from echo.NewHTTPError, name that variable with
// [idem.ReplayableSentinel] too, because a duplicate otherwise gets a copy. Of an error that idem cannot store, earlier
// middlewares see only the text in a replay, and nothing behind [http.TimeoutHandler]. The type of such an error is logged.
//
// Prefer a deadline inside the handler to echo's Timeout, which can change the status or the body
// of an error. Never add Timeout or http.TimeoutHandler after this middleware: the timeout's 503 counts as the handler's
// response, so a retry can run concurrently with the first request, or gets the stored 503 under AtMostOnce. If the timeout
// comes before this middleware, a retry gets the handler's response. It gets 409 response_omitted instead if echo has
// reused the Context, which is logged once. Under ExactlyOnce, a timeout rolls the transaction back.
func Middleware(protect func(http.Handler) http.Handler) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			x := exchange{c: c, next: next, originalResponse: c.Response(), originalRequest: c.Request()}
			x.middlewareLink = chain.Link{Errors: echoErrorConverter{}, Render: x.renderErrorTo}
			defer x.forwardResponseHooks() // after a panic too
			protect(&x).ServeHTTP(x.originalResponse, router.Attach(x.originalRequest, c, &x.middlewareLink))
			return x.errorForOuterMiddleware()
		}
	}
}

// WithPrincipal is [idemhttp.WithPrincipal] for a function that reads what your authentication has put into c.
func WithPrincipal(principal func(c echo.Context) (string, error)) idemhttp.Option {
	return router.WithPrincipal(principal)
}

// Context returns the router's context for a request that an option such as [idemhttp.WithAuthorize] gets. It returns
// false if the request has not passed [Middleware].
func Context(r *http.Request) (echo.Context, bool) {
	return router.Context[echo.Context](r)
}
