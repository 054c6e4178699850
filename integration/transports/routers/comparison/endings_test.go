package comparison_test

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	echo4 "github.com/labstack/echo/v4"
	echo4middleware "github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	echo5middleware "github.com/labstack/echo/v5/middleware"

	"github.com/idem-go/idem/internal/testenv/suites/timeouts"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemgin"
)

// Fiber's adapters run the same checks in their own modules, where they also meet the oldest
// version of Fiber.
func TestRetryAfterATimeoutReceivesOnlyWhatTheHandlerSent(t *testing.T) {
	t.Parallel()
	standardTimeout := func(next http.Handler) http.Handler { return http.TimeoutHandler(next, time.Hour, "too late") }
	for name, router := range map[string]timeouts.Router{
		"net/http": {Serve: chiWith(standardTimeout), OnlyOutside: true, Skips: timeouts.Ending.ReturnsError},
		"chi":      {Serve: chiWith(chimiddleware.Timeout(time.Hour)), Waits: true, Skips: timeouts.Ending.ReturnsError},
		"gin":      {Serve: ginWithWaitingTimeout, Waits: true, Skips: func(e timeouts.Ending) bool { return e.ErrorStatus != 0 }},
		"echo 4":   {Serve: echo4With(echo4middleware.ContextTimeout(time.Hour)), Waits: true},
		"echo 5":   {Serve: echo5WithTimeout, Waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			router.Run(t)
		})
	}
}

func serveQuietly(t *testing.T, handler http.Handler) string {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Start()
	t.Cleanup(server.Close)
	return server.URL
}

// inOrder returns idem's middleware and the timeout in the payment's order.
func inOrder[M any](p *timeouts.Payment, protect, timeout M) []M {
	chain := []M{protect, timeout}
	if p.TimeoutIsOutside {
		slices.Reverse(chain)
	}
	return chain
}

func writeTo(w http.ResponseWriter) func(status int, body string) {
	return func(status int, body string) {
		if status != 0 {
			w.WriteHeader(status)
		}
		if body != "" {
			_, _ = io.WriteString(w, body)
		}
	}
}

func chiWith(timeout func(http.Handler) http.Handler) func(*testing.T, *timeouts.Payment) string {
	return func(t *testing.T, p *timeouts.Payment) string {
		t.Helper()
		app := chi.NewRouter()
		app.Use(inOrder(p, p.Protect, func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				timeout(next).ServeHTTP(w, r.WithContext(p.Limit(r.Context())))
			})
		})...)
		app.Post(timeouts.Path, func(w http.ResponseWriter, _ *http.Request) { _ = p.Handle(writeTo(w), nil) })
		return serveQuietly(t, app)
	}
}

// ginWithWaitingTimeout imitates version 1.2 of gin-contrib's timeout, but expires when the test
// says so. Unlike [ginTimeout], it waits for the handler after it responds.
func ginWithWaitingTimeout(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	timeout := func(c *gin.Context) {
		client := c.Writer
		held := &heldResponse{ResponseWriter: client, header: http.Header{}}
		limited := p.Limit(c.Request.Context())
		ctx, cancel := context.WithTimeout(limited, time.Hour)
		defer cancel()
		c.Writer, c.Request = held, c.Request.WithContext(ctx)
		timeouts.OnExpiry(limited, func() {
			held.drop()
			writeTo(client)(http.StatusRequestTimeout, "too late")
		})

		c.Next()
		if limited.Err() != nil {
			c.Abort()
			return
		}
		held.send()
	}

	app := gin.New()
	app.Use(inOrder(p, idemgin.Middleware(p.Protect), timeout)...)
	app.POST(timeouts.Path, func(c *gin.Context) {
		switch err := p.Handle(writeTo(c.Writer), nil); {
		case errors.Is(err, timeouts.ErrDeclined):
			_ = c.AbortWithError(http.StatusPaymentRequired, err)
		case err != nil:
			_ = c.AbortWithError(http.StatusInternalServerError, err)
		}
	})
	return serveQuietly(t, app)
}

func echo4With(timeout echo4.MiddlewareFunc) func(*testing.T, *timeouts.Payment) string {
	return func(t *testing.T, p *timeouts.Payment) string {
		t.Helper()
		app := echo4.New()
		app.HTTPErrorHandler = func(err error, c echo4.Context) {
			if errors.Is(err, timeouts.ErrDeclined) {
				err = echo4.NewHTTPError(http.StatusPaymentRequired)
			}
			app.DefaultHTTPErrorHandler(err, c)
		}
		app.POST(timeouts.Path, func(c echo4.Context) error {
			return p.Handle(writeTo(c.Response()), func(status int) error { return echo4.NewHTTPError(status) })
		}, inOrder(p, idemecho4.Middleware(p.Protect), func(next echo4.HandlerFunc) echo4.HandlerFunc {
			return func(c echo4.Context) error {
				c.SetRequest(c.Request().WithContext(p.Limit(c.Request().Context())))
				return timeout(next)(c)
			}
		})...)
		return serveQuietly(t, app)
	}
}

func echo5WithTimeout(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	app := echo5.New()
	app.HTTPErrorHandler = func(c *echo5.Context, err error) {
		if errors.Is(err, timeouts.ErrDeclined) {
			err = echo5.NewHTTPError(http.StatusPaymentRequired, "")
		}
		echo5.DefaultHTTPErrorHandler(false)(c, err)
	}
	app.POST(timeouts.Path, func(c *echo5.Context) error {
		return p.Handle(writeTo(c.Response()), func(status int) error { return echo5.NewHTTPError(status, "") })
	}, inOrder(p, idemecho5.Middleware(p.Protect), func(next echo5.HandlerFunc) echo5.HandlerFunc {
		return func(c *echo5.Context) error {
			c.SetRequest(c.Request().WithContext(p.Limit(c.Request().Context())))
			return echo5middleware.ContextTimeout(time.Hour)(next)(c)
		}
	})...)
	return serveQuietly(t, app)
}
