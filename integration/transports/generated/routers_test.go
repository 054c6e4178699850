package generated_test

import (
	"net"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
)

// Each of these functions returns what the guide's examples assume for a router: middleware that
// keeps the customer in the router's context, and a protect that finds it there.

func forGin(t *testing.T, b *bank) (logIn gin.HandlerFunc, protect middleware) {
	t.Helper()
	logIn = func(c *gin.Context) {
		customer, err := security(c.Request)
		if err != nil {
			c.AbortWithStatus(http.StatusUnauthorized)
			return
		}
		c.Set("customer", customer)
	}
	return logIn, b.protect(t, idemgin.WithPrincipal(func(c *gin.Context) (string, error) { return c.GetString("customer"), nil }))
}

func forEcho4(t *testing.T, b *bank) (app *echo.Echo, logIn echo.MiddlewareFunc, protect middleware) {
	t.Helper()
	logIn = func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			customer, err := security(c.Request())
			if err != nil {
				return echo.ErrUnauthorized
			}
			c.Set("customer", customer)
			return next(c)
		}
	}
	return echo.New(), logIn, b.protect(t, idemecho4.WithPrincipal(func(c echo.Context) (string, error) { return c.Get("customer").(string), nil }))
}

func forEcho5(t *testing.T, b *bank) (app *echo5.Echo, logIn echo5.MiddlewareFunc, protect middleware) {
	t.Helper()
	logIn = func(next echo5.HandlerFunc) echo5.HandlerFunc {
		return func(c *echo5.Context) error {
			customer, err := security(c.Request())
			if err != nil {
				return echo5.ErrUnauthorized
			}
			c.Set("customer", customer)
			return next(c)
		}
	}
	return echo5.New(), logIn, b.protect(t, idemecho5.WithPrincipal(func(c *echo5.Context) (string, error) { return c.Get("customer").(string), nil }))
}

func forFiber2(t *testing.T, b *bank) (app *fiber2.App, logIn fiber2.Handler, protect middleware) {
	t.Helper()
	logIn = func(c *fiber2.Ctx) error {
		customer, err := verifyToken(c.UserContext(), c.Get("Authorization"))
		if err != nil {
			return fiber2.ErrUnauthorized
		}
		c.Locals("customer", customer)
		return c.Next()
	}
	return fiber2.New(), logIn, b.protect(t, idemfiber2.WithPrincipal(func(c *fiber2.Ctx) (string, error) { return c.Locals("customer").(string), nil }))
}

func forFiber3(t *testing.T, b *bank) (app *fiber3.App, logIn fiber3.Handler, protect middleware) {
	t.Helper()
	logIn = func(c fiber3.Ctx) error {
		customer, err := verifyToken(c.Context(), c.Get("Authorization"))
		if err != nil {
			return fiber3.ErrUnauthorized
		}
		c.Locals("customer", customer)
		return c.Next()
	}
	return fiber3.New(), logIn, b.protect(t, idemfiber3.WithPrincipal(func(c fiber3.Ctx) (string, error) { return c.Locals("customer").(string), nil }))
}

// overNetHTTP lets the tests send their requests to a Fiber app.
func overNetHTTP(serve fasthttp.RequestHandler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// huma sets a deadline on the connection, so there has to be one.
		conn, _ := net.Pipe()
		defer conn.Close()
		var c fasthttp.RequestCtx
		c.Init2(conn, nil, false)
		c.Request.Header.SetMethod(r.Method)
		c.Request.SetRequestURI(r.RequestURI)
		for name := range r.Header {
			c.Request.Header.Set(name, r.Header.Get(name))
		}
		c.Request.SetBodyStream(r.Body, -1)

		serve(&c)

		for name, value := range c.Response.Header.All() {
			w.Header().Add(string(name), string(value))
		}
		w.WriteHeader(c.Response.StatusCode())
		_, _ = w.Write(c.Response.Body())
	}
}
