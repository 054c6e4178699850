package comparison_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"github.com/idem-go/idem/internal/testenv/suites/timeouts"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemgin"
)

func TestLostResponseIsOmittedOnlyIfItsTransactionCommitted(t *testing.T) {
	t.Parallel()
	for name, serve := range map[string]func(*testing.T, *timeouts.Payment) string{
		"gin":                 ginWithTimeoutThatLeaves,
		"echo 4":              echo4WithReusedContext,
		"hijacked connection": hijackingOnTimeout,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timeouts.Router{
				Serve: serve,
				Loses: func(timeouts.Ending) bool { return true },
				Skips: timeouts.Ending.ReturnsError,
			}.RunWithOwnTransaction(t)
		})
	}
}

func ginWithTimeoutThatLeaves(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	// Each request has its own engine, because gin would give the retry a context that the late
	// chain still uses.
	return serveQuietly(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limit := func() (context.Context, context.CancelFunc) { return context.WithCancel(p.Limit(r.Context())) }
		respond := func(c *gin.Context) { c.String(http.StatusRequestTimeout, "too late") }
		app := gin.New()
		app.POST(timeouts.Path, ginTimeoutWithContext(limit, respond), idemgin.Middleware(p.Protect), func(c *gin.Context) {
			_ = p.Handle(writeTo(c.Writer), nil)
		})
		app.ServeHTTP(w, r)
	}))
}

func echo4WithReusedContext(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	return serveQuietly(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limited := p.Limit(r.Context())
		timeout := middleware.TimeoutWithConfig(middleware.TimeoutConfig{Timeout: time.Hour}) //nolint:staticcheck // still in use
		app := echo.New()
		app.POST(timeouts.Path, func(c echo.Context) error {
			err := p.Handle(writeTo(c.Response()), nil)
			if limited.Err() != nil { // as echo's pool does for the next request
				c.Reset(httptest.NewRequest(http.MethodGet, "/", http.NoBody), httptest.NewRecorder())
			}
			return err
		}, timeout, idemecho4.Middleware(p.Protect))
		app.ServeHTTP(w, r.WithContext(limited))
	}))
}

func hijackingOnTimeout(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	return serveQuietly(t, p.Protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limited := p.Limit(r.Context())
		timeouts.OnExpiry(limited, func() {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			_, _ = io.WriteString(conn, "HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n")
		})
		_ = p.Handle(func(status int, body string) {
			if limited.Err() == nil {
				writeTo(w)(status, body)
			}
		}, nil)
	})))
}
