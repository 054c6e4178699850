// Package idemgin adapts the middleware of package idemhttp to gin. The options and the rules are those of idemhttp.
package idemgin

import (
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/router"
)

// Middleware runs the handlers after it inside protect, the result of [idemhttp.New]. Add it after recovery and
// authentication. The transaction of an ExactlyOnce request is in c.Request.Context(). Set Engine.ContextWithFallback
// if you pass c itself as a context.
//
// A handler that calls c.Error and writes nothing has failed: nothing is stored or committed, and the status is 500
// unless an earlier middleware answers c.Errors. To have those answers stored, add that middleware after this one.
// Under ExactlyOnce, an error together with a status below 400 may mean success or failure. The transaction is then
// rolled back, and the client gets 500.
//
// gin cannot run a chain twice, so after a conflict between transactions the client gets 503 with Retry-After.
func Middleware(protect func(http.Handler) http.Handler) gin.HandlerFunc {
	return func(c *gin.Context) {
		outer, request := c.Writer, c.Request
		earlier := len(c.Errors)
		ran := false
		failure := 0

		protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ran = true
			c.Request = r
			if !idemhttp.Protects(w, r) {
				c.Next()
				return
			}
			defer func() { c.Writer, c.Request = outer, request }()
			failure = record(c, w, r)
		})).ServeHTTP(outer, router.Attach(request, c))

		switch {
		case !ran:
			c.Abort()
		case failure == 0:
		case outer.Written(): // idem has answered in place of the handler, so nobody else may
			c.Errors = c.Errors[:earlier]
		default:
			outer.WriteHeader(failure) // gin lets an error handler replace it
		}
	}
}

// record runs the rest of the chain with w as its writer. If that fails and its own response is not sent, it returns
// a status for the failure, and otherwise 0.
func record(c *gin.Context, w http.ResponseWriter, r *http.Request) int {
	inner := &writer{ResponseWriter: w, status: c.Writer.Status(), size: unwritten}
	earlier := len(c.Errors)
	idemhttp.DoNotRepeat(w, r)
	c.Writer = inner
	c.Next()

	claimsSuccess := inner.Written() && inner.status < http.StatusBadRequest
	transacts := r.Context().Value(driver.TransactionKey{}) != nil
	if len(c.Errors) <= earlier || claimsSuccess && !transacts {
		inner.WriteHeaderNow()
		return 0
	}

	err := c.Errors.Last().Err
	idemhttp.ReportError(w, r, err)
	switch {
	case claimsSuccess:
		router.Fail(w, r, err)
	case inner.Written():
		return 0
	case inner.status >= http.StatusBadRequest:
		return inner.status
	}
	return http.StatusInternalServerError
}

// WithPrincipal is [idemhttp.WithPrincipal] for a function that reads what your authentication has put into c.
func WithPrincipal(principal func(c *gin.Context) (string, error)) idemhttp.Option {
	return router.WithPrincipal(principal)
}

// Context returns the router's context for a request that an option such as [idemhttp.WithAuthorize] gets. It returns
// false if the request has not passed [Middleware].
func Context(r *http.Request) (*gin.Context, bool) {
	return router.Context[*gin.Context](r)
}
