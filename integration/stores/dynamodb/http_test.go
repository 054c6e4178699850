package dynamodb

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	fiber3 "github.com/gofiber/fiber/v3"
	adaptor3 "github.com/gofiber/fiber/v3/middleware/adaptor"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

type (
	middleware = func(http.Handler) http.Handler
	// router returns a server whose handler calls fn behind protect.
	router func(protect middleware, fn work) http.Handler
)

var withRenderer = idemhttp.WithFailureRenderer(func(w http.ResponseWriter, r *http.Request, err error) {
	http.Error(w, fmt.Sprint("rendered ", describeError(err), " ", r.Context().Err()), http.StatusPaymentRequired)
})

var httpTransports = map[string]transport{
	"HTTP":                      overHTTP(inPlainHTTP, withRenderer),
	"HTTP without a renderer":   overHTTP(inPlainHTTP),
	"HTTP without a key":        overHTTP(withoutKey(inPlainHTTP), withRenderer),
	"chi":                       overHTTP(inChi, withRenderer),
	"gin":                       overHTTP(inGin(respondToGinErrors)),
	"gin without error handler": overHTTP(inGin()),
	"gin with a HandlerFunc":    overHTTP(handlerFuncInGin, withRenderer),
	"echo 4":                    overHTTP(inEcho4),
	"echo 4 with a HandlerFunc": overHTTP(handlerFuncInEcho4, withRenderer),
	"echo 5":                    overHTTP(inEcho5),
	"echo 5 without a key":      overHTTP(withoutKey(inEcho5)),
	"Fiber 2":                   overHTTP(inFiber2),
	"Fiber 3":                   overHTTP(inFiber3),
}

func newMiddleware(t *testing.T, op *idem.Operation, opts ...idemhttp.Option) middleware {
	t.Helper()
	protect, err := idemhttp.New(op, append(opts, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey(), idemhttp.WithLogger(quiet))...)
	testenv.Must(t, err)
	return protect
}

func overHTTP(route router, opts ...idemhttp.Option) transport {
	return func(t *testing.T, op *idem.Operation, fn work) string {
		t.Helper()
		r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader("500"))
		r.Header.Set("Idempotency-Key", rand.Text())
		w := httptest.NewRecorder()
		route(newMiddleware(t, op, opts...), fn).ServeHTTP(w, r)
		return describeResponse(w.Code, w.Header(), w.Body.String())
	}
}

func describeResponse(status int, header http.Header, body string) string {
	if _, problem, ok := strings.Cut(body, `"code":`); ok { // the rest of a problem document is prose, which may change
		body, _, _ = strings.Cut(strings.TrimPrefix(problem, `"`), `"`)
	}
	return fmt.Sprintf("%d, type %q, retry %q, cookie %q, %s",
		status, header.Get("Content-Type"), header.Get("Retry-After"), header.Get("Set-Cookie"), strings.TrimSpace(body))
}

func withoutKey(route router) router {
	return func(protect middleware, fn work) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Idempotency-Key")
			route(protect, fn).ServeHTTP(w, r)
		})
	}
}

// pay calls fn, and writes a response with a header and a body if it succeeds.
func pay(ctx context.Context, w http.ResponseWriter, fn work) error {
	if err := fn(ctx); err != nil {
		return err
	}
	w.Header().Set("Set-Cookie", "paid=1")
	w.Header().Set("Content-Type", "text/paid")
	w.WriteHeader(http.StatusCreated)
	_, err := io.WriteString(w, "paid")
	return err
}

func handlerFuncOf(fn work) idemhttp.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error { return pay(r.Context(), w, fn) }
}

func inPlainHTTP(protect middleware, fn work) http.Handler { return protect(handlerFuncOf(fn)) }

func inChi(protect middleware, fn work) http.Handler {
	app := chi.NewRouter()
	app.Use(protect)
	app.Handle("/payments", handlerFuncOf(fn))
	return app
}

func respondToGinErrors(c *gin.Context) {
	c.Next()
	if len(c.Errors) > 0 && !c.Writer.Written() {
		c.String(http.StatusPaymentRequired, describeError(c.Errors.Last().Err))
	}
}

func inGin(earlier ...gin.HandlerFunc) router {
	return func(protect middleware, fn work) http.Handler {
		app := gin.New()
		app.Use(earlier...)
		app.POST("/payments", idemgin.Middleware(protect), func(c *gin.Context) {
			if err := pay(c.Request.Context(), c.Writer, fn); err != nil {
				_ = c.Error(err)
			}
		})
		return app
	}
}

func handlerFuncInGin(protect middleware, fn work) http.Handler {
	app := gin.New()
	app.POST("/payments", respondToGinErrors, idemgin.Middleware(protect), gin.WrapH(handlerFuncOf(fn)))
	return app
}

func newEcho4(protect middleware, handler echo4.HandlerFunc) http.Handler {
	app := echo4.New()
	app.HTTPErrorHandler = func(err error, c echo4.Context) { _ = c.String(http.StatusPaymentRequired, describeError(err)) }
	app.POST("/payments", handler, idemecho4.Middleware(protect))
	return app
}

func inEcho4(protect middleware, fn work) http.Handler {
	return newEcho4(protect, func(c echo4.Context) error { return pay(c.Request().Context(), c.Response(), fn) })
}

func handlerFuncInEcho4(protect middleware, fn work) http.Handler {
	return newEcho4(protect, echo4.WrapHandler(handlerFuncOf(fn)))
}

func inEcho5(protect middleware, fn work) http.Handler {
	app := echo5.New()
	app.HTTPErrorHandler = func(c *echo5.Context, err error) { _ = c.String(http.StatusPaymentRequired, describeError(err)) }
	app.POST("/payments", func(c *echo5.Context) error { return pay(c.Request().Context(), c.Response(), fn) }, idemecho5.Middleware(protect))
	return app
}

// This error handler keeps any body that it finds.
func inFiber2(protect middleware, fn work) http.Handler {
	app := fiber2.New(fiber2.Config{ErrorHandler: func(c *fiber2.Ctx, _ error) error { return c.SendStatus(http.StatusPaymentRequired) }})
	app.Post("/payments", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error {
		if err := fn(c.UserContext()); err != nil {
			return err
		}
		c.Set("Set-Cookie", "paid=1")
		return c.Status(http.StatusCreated).JSON("paid")
	})
	return adaptor2.FiberApp(app)
}

// This error handler keeps any status that it finds.
func inFiber3(protect middleware, fn work) http.Handler {
	app := fiber3.New(fiber3.Config{ErrorHandler: func(c fiber3.Ctx, err error) error { return c.SendString(describeError(err)) }})
	app.Post("/payments", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error {
		if err := fn(c.Context()); err != nil {
			return err
		}
		c.Set("Set-Cookie", "paid=1")
		return c.Status(http.StatusCreated).JSON("paid")
	})
	return adaptor3.FiberApp(app)
}
