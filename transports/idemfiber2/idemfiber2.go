// Package idemfiber2 adapts the middleware of package idemhttp to Fiber v2. The options and the rules are those of idemhttp.
package idemfiber2

import (
	"context"
	"net/http"
	"strings"

	"github.com/gofiber/fiber/v2"

	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/router"
)

// Middleware runs the handlers after it inside protect, the result of [idemhttp.New]. Add it after recovery and
// authentication. The transaction of an ExactlyOnce request is in c.UserContext().
//
// The error of a protected handler goes to the application's ErrorHandler at once, so that its response can be stored;
// see [idemhttp.ReportError]. A protected response is sent when it is complete, even if it is a stream.
//
// Fiber cannot run a chain twice, so after a conflict between transactions the client gets 503 with Retry-After.
func Middleware(protect func(http.Handler) http.Handler) fiber.Handler {
	return func(c *fiber.Ctx) error {
		outer := c.UserContext()
		defer c.SetUserContext(outer)

		exchange := router.Fast[*fiber.Ctx]{
			Context:        c,
			Server:         c.Context(),
			URI:            strings.Clone(c.OriginalURL()),
			RemoteAddr:     c.Context().RemoteAddr().String(),
			Request:        c.Request(),
			RequestHeader:  &c.Request().Header,
			Response:       c.Response(),
			ResponseHeader: &c.Response().Header,
			Next: func(ctx context.Context) error {
				c.SetUserContext(ctx)
				return c.Next()
			},
			Render: func(err error) error { return c.App().ErrorHandler(c, err) },
		}
		return exchange.Serve(outer, protect)
	}
}

// WithPrincipal is [idemhttp.WithPrincipal] for a function that reads what your authentication has put into c.
func WithPrincipal(principal func(c *fiber.Ctx) (string, error)) idemhttp.Option {
	return router.WithPrincipal(principal)
}

// Context returns the router's context for a request that an option such as [idemhttp.WithAuthorize] gets. It returns
// false if the request has not passed [Middleware].
func Context(r *http.Request) (*fiber.Ctx, bool) {
	return router.Context[*fiber.Ctx](r)
}
