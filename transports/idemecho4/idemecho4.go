// Package idemecho4 adapts the middleware of package idemhttp to echo v4. The options and the rules are those of idemhttp.
package idemecho4

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/router"
)

// Middleware runs the handlers after it inside protect, the result of [idemhttp.New]. Add it after recovery and
// authentication. The transaction of an ExactlyOnce request is in c.Request().Context().
//
// The error of a protected handler goes to Echo.HTTPErrorHandler at once, so that its response can be stored; see
// [idemhttp.ReportError]. Earlier middlewares see that response instead of the error.
func Middleware(protect func(http.Handler) http.Handler) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) (err error) {
			outer, request := c.Response(), c.Request()
			protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				c.SetRequest(r)
				if !idemhttp.Protects(w, r) {
					err = next(c)
					return
				}
				defer c.SetRequest(request)
				defer c.SetResponse(outer)
				record(c, next, w, r)
			})).ServeHTTP(outer, router.Attach(request, c))
			return err
		}
	}
}

// record runs next with w as its writer, and answers its error.
func record(c echo.Context, next echo.HandlerFunc, w http.ResponseWriter, r *http.Request) {
	response := echo.NewResponse(w, c.Echo())
	c.SetResponse(response)
	err := next(c)
	if err == nil {
		return
	}

	claimsSuccess := response.Committed && response.Status < http.StatusBadRequest
	if !response.Committed {
		c.Error(err)
	}
	if claimsSuccess || !response.Committed {
		router.Fail(w, r, err)
		return
	}
	idemhttp.ReportError(w, r, err)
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
