package routers_test

import (
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// setHeaders sets a response's headers with its router's own method.
type setHeaders func(set func(name, value string))

// subscriptionRoutes have middleware before idem's, and a handler that responds with 201 and "sub-1".
var subscriptionRoutes = map[string]func(protect rules.Middleware, outer, inner setHeaders) http.Handler{
	"net/http": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			outer(w.Header().Set)
			protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				inner(w.Header().Set)
				w.WriteHeader(http.StatusCreated)
				_, _ = io.WriteString(w, "sub-1")
			})).ServeHTTP(w, r)
		})
	},
	"gin": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		app := gin.New()
		app.POST("/", func(c *gin.Context) { outer(c.Header) }, idemgin.Middleware(protect), func(c *gin.Context) {
			inner(c.Header)
			c.String(http.StatusCreated, "sub-1")
		})
		return app
	},
	"echo 4": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		app := echo4.New()
		app.Use(func(next echo4.HandlerFunc) echo4.HandlerFunc {
			return func(c echo4.Context) error { outer(c.Response().Header().Set); return next(c) }
		}, idemecho4.Middleware(protect))
		app.POST("/", func(c echo4.Context) error {
			inner(c.Response().Header().Set)
			return c.String(http.StatusCreated, "sub-1")
		})
		return app
	},
	"echo 5": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		app := echo5.New()
		app.Use(func(next echo5.HandlerFunc) echo5.HandlerFunc {
			return func(c *echo5.Context) error { outer(c.Response().Header().Set); return next(c) }
		}, idemecho5.Middleware(protect))
		app.POST("/", func(c *echo5.Context) error {
			inner(c.Response().Header().Set)
			return c.String(http.StatusCreated, "sub-1")
		})
		return app
	},
	"Fiber 2": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		app := fiber2.New()
		app.Use(func(c *fiber2.Ctx) error { outer(c.Set); return c.Next() }, idemfiber2.Middleware(protect))
		app.Post("/", func(c *fiber2.Ctx) error { inner(c.Set); return c.Status(http.StatusCreated).SendString("sub-1") })
		return toFast(app.Handler())
	},
	"Fiber 3": func(protect rules.Middleware, outer, inner setHeaders) http.Handler {
		app := fiber3.New()
		app.Use(func(c fiber3.Ctx) error { outer(c.Set); return c.Next() }, idemfiber3.Middleware(protect))
		app.Post("/", func(c fiber3.Ctx) error { inner(c.Set); return c.Status(http.StatusCreated).SendString("sub-1") })
		return toFast(app.Handler())
	},
}

func TestReplayHasTheHandlersHeadersAndItsOwnExchanges(t *testing.T) {
	t.Parallel()
	for name, build := range subscriptionRoutes {
		protect, err := idemhttp.New(stores.Operation(t, "subscriptions", memory(t), idem.AtLeastOnce),
			idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }))
		testenv.Must(t, err)
		var exchange string
		ofExchange := func(set func(name, value string)) {
			for _, header := range []string{"X-Request-Id", "X-Ratelimit-Remaining", "Access-Control-Allow-Origin"} {
				set(header, exchange)
			}
		}
		app := build(protect, ofExchange, func(set func(name, value string)) {
			set("Content-Type", "text/plain")
			set("X-Subscription-Id", "sub-1")
			set("Set-Cookie", "session=ann")
		})
		send := func(id string) *httptest.ResponseRecorder {
			exchange = id
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
			r.Header.Set(idemhttp.DefaultKeyHeader, "k")
			w := httptest.NewRecorder()
			app.ServeHTTP(w, r)
			return w
		}

		first, replay := send("first"), send("second")
		want := first.Header().Clone()
		ofExchange(want.Set)
		want.Del("Set-Cookie")
		want.Set("X-Subscription-Id", "sub-1")
		want.Set(idemhttp.DefaultReplayed, "true")
		got := replay.Header()
		got.Del("Date")
		want.Del("Date")
		if replay.Code != http.StatusCreated || replay.Body.String() != "sub-1" || !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%s: got %d %q with %v, want 201 \"sub-1\" with %v", name, replay.Code, replay.Body, got, want)
		}
	}
}
