package routers_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humachi"
	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
)

// handler is what a route does. Its error is returned to the router.
type handler = func(http.ResponseWriter, *http.Request) error

// statusError is an error that the central error handlers answer with this status.
type statusError int

func (statusError) Error() string { return "declined" }

func statusFor(err error) int {
	status := statusError(http.StatusInternalServerError)
	errors.As(err, &status)
	return int(status)
}

// adapters builds each router with its adapter, and a central error handler that writes "central".
var adapters = map[string]func(rules.Middleware, handler) http.Handler{
	"idemgin": func(protect rules.Middleware, fn handler) http.Handler {
		app := gin.New()
		app.Use(idemgin.Middleware(protect), func(c *gin.Context) {
			c.Next()
			if len(c.Errors) > 0 {
				c.String(statusFor(c.Errors.Last()), "central")
			}
		})
		app.Any("/:route", func(c *gin.Context) {
			if err := fn(c.Writer, c.Request); err != nil {
				_ = c.Error(err)
			}
		})
		return app
	},
	"idemecho4": func(protect rules.Middleware, fn handler) http.Handler {
		app := echo4.New()
		app.HTTPErrorHandler = func(err error, c echo4.Context) { _ = c.String(statusFor(err), "central") }
		app.Use(idemecho4.Middleware(protect))
		app.Any("/:route", func(c echo4.Context) error { return fn(c.Response(), c.Request()) })
		return app
	},
	"idemecho5": func(protect rules.Middleware, fn handler) http.Handler {
		app := echo5.New()
		app.HTTPErrorHandler = func(c *echo5.Context, err error) { _ = c.String(statusFor(err), "central") }
		app.Use(idemecho5.Middleware(protect))
		app.Any("/:route", func(c *echo5.Context) error { return fn(c.Response(), c.Request()) })
		return app
	},
	"idemfiber2": func(protect rules.Middleware, fn handler) http.Handler {
		app := fiber2.New(fiber2.Config{ErrorHandler: func(c *fiber2.Ctx, err error) error { return c.Status(statusFor(err)).SendString("central") }})
		app.Use(func(c *fiber2.Ctx) error {
			c.SetUserContext(c.Locals("context").(context.Context))
			return c.Next()
		}, idemfiber2.Middleware(protect))
		app.All("/:route", func(c *fiber2.Ctx) error { return fromFast(c.UserContext(), c.Context(), fn) })
		return toFast(app.Handler())
	},
	"idemfiber3": func(protect rules.Middleware, fn handler) http.Handler {
		app := fiber3.New(fiber3.Config{ErrorHandler: func(c fiber3.Ctx, err error) error { return c.Status(statusFor(err)).SendString("central") }})
		app.Use(func(c fiber3.Ctx) error {
			c.SetContext(c.Locals("context").(context.Context))
			return c.Next()
		}, idemfiber3.Middleware(protect))
		app.All("/:route", func(c fiber3.Ctx) error { return fromFast(c.Context(), c.RequestCtx(), fn) })
		return toFast(app.Handler())
	},
}

// toFast serves a handler of fasthttp with net/http. Unlike Fiber's adaptor, it passes on the
// context and the body as they are. Like fasthttp's server, it reuses each request's buffers for a
// later one.
func toFast(serve fasthttp.RequestHandler) http.HandlerFunc {
	contexts := sync.Pool{New: func() any { return new(fasthttp.RequestCtx) }}
	return func(w http.ResponseWriter, r *http.Request) {
		c := contexts.Get().(*fasthttp.RequestCtx)
		c.Init(&fasthttp.Request{}, nil, nil)
		c.SetUserValue("context", r.Context())
		c.Request.Header.SetMethod(r.Method)
		c.Request.SetRequestURI(r.RequestURI)
		addAll(r.Header, c.Request.Header.Add)
		c.Request.SetBodyStream(r.Body, -1)

		serve(c)

		for name, value := range c.Response.Header.All() {
			w.Header().Add(string(name), string(value))
		}
		w.WriteHeader(c.Response.StatusCode())
		_, _ = w.Write(c.Response.Body())

		c.ResetUserValues()
		c.Request.Reset()
		c.Response.Reset()
		contexts.Put(c)
	}
}

// fromFast runs fn as a handler of fasthttp.
func fromFast(ctx context.Context, c *fasthttp.RequestCtx, fn handler) error {
	w := httptest.NewRecorder()
	err := fn(w, httptest.NewRequestWithContext(ctx, string(c.Method()), string(c.RequestURI()), strings.NewReader(string(c.PostBody()))))
	addAll(w.Header(), c.Response.Header.Add)
	c.SetStatusCode(w.Code)
	_, _ = io.Copy(c, w.Body)
	return err
}

func addAll(header http.Header, add func(name, value string)) {
	for name, values := range header {
		for _, value := range values {
			add(name, value)
		}
	}
}

func inHuma(protect rules.Middleware, fn http.Handler) http.Handler {
	mux := chi.NewRouter()
	mux.Use(protect)
	api := humachi.New(mux, huma.DefaultConfig("payments", "1"))
	serve := func(context.Context, *struct{}) (*huma.StreamResponse, error) {
		return &huma.StreamResponse{Body: func(c huma.Context) {
			r, w := humachi.Unwrap(c)
			fn.ServeHTTP(w, r)
		}}, nil
	}
	huma.Get(api, "/payments", serve)
	huma.Post(api, "/payments", serve)
	huma.Post(api, "/refunds", serve)
	return mux
}
