package comparison_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing/fstest"
	"time"

	"github.com/labstack/echo/v5"
	"github.com/labstack/echo/v5/middleware"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemecho5"
)

func echo5Response(c *echo.Context) *echo.Response {
	response, err := echo.UnwrapResponse(c.Response())
	if err != nil {
		panic(err)
	}
	return response
}

func failsInEcho5(err error) echo.HandlerFunc { return func(*echo.Context) error { return err } }

var echo5Kit = kit[echo.MiddlewareFunc, echo.HandlerFunc]{
	middlewares: map[string]func() echo.MiddlewareFunc{
		"nothing":        always[echo.MiddlewareFunc](func(next echo.HandlerFunc) echo.HandlerFunc { return next }),
		"BasicAuth":      always(middleware.BasicAuth(func(*echo.Context, string, string) (bool, error) { return true, nil })),
		"BodyDump":       always(middleware.BodyDump(func(*echo.Context, []byte, []byte, error) {})),
		"BodyLimit":      always(middleware.BodyLimit(1000)),
		"ContextTimeout": always(middleware.ContextTimeout(time.Hour)),
		"CORS":           always(middleware.CORS("*")),
		"CSRF":           always(middleware.CSRF()),
		"Decompress":     always(middleware.Decompress()),
		"Gzip":           always(middleware.Gzip()),
		"KeyAuth": always(middleware.KeyAuthWithConfig(middleware.KeyAuthConfig{
			KeyLookup: "header:X-Api-Key", Validator: func(*echo.Context, string, middleware.ExtractorSource) (bool, error) { return true, nil },
		})),
		"MethodOverride":      always(middleware.MethodOverride()),
		"NonWWWRedirect":      always(middleware.NonWWWRedirect()),
		"RateLimiter":         always(middleware.RateLimiter(middleware.NewRateLimiterMemoryStore(1e6))),
		"Recover":             always(middleware.RecoverWithConfig(middleware.RecoverConfig{DisablePrintStack: true})),
		"RemoveTrailingSlash": always(middleware.RemoveTrailingSlash()),
		"RequestID":           always(middleware.RequestID()),
		"RequestLogger": always(middleware.RequestLoggerWithConfig(middleware.RequestLoggerConfig{
			LogStatus: true, HandleError: true, LogValuesFunc: func(*echo.Context, middleware.RequestLoggerValues) error { return nil },
		})),
		"Rewrite": always(middleware.Rewrite(map[string]string{"/old": "/new"})),
		"Secure":  always(middleware.Secure()),
		"Static":  always(middleware.StaticWithConfig(middleware.StaticConfig{Root: ".", Filesystem: fstest.MapFS{}})),
		"tracing": always(echo.WrapMiddleware(otelhttp.NewMiddleware("payments"))),
		"sessions": always[echo.MiddlewareFunc](func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error {
				echo5Response(c).Before(func() { c.SetCookie(&http.Cookie{Name: "session", Value: "1"}) })
				return next(c)
			}
		}),
		"errors": always[echo.MiddlewareFunc](func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error {
				err := next(c)
				if errors.Is(err, errNamed) {
					return echo.NewHTTPError(http.StatusForbidden, "translated")
				}
				return err
			}
		}),
	},
	handlers: map[string]echo.HandlerFunc{
		"JSON": func(c *echo.Context) error { return c.JSON(http.StatusCreated, receipt) },
		"no status": func(c *echo.Context) error {
			_, err := io.WriteString(c.Response(), receipt["id"])
			return err
		},
		"no content":   func(c *echo.Context) error { return c.NoContent(http.StatusNoContent) },
		"silence":      failsInEcho5(nil),
		"redirect":     func(c *echo.Context) error { return c.Redirect(http.StatusSeeOther, "/payments/7") },
		"request body": func(c *echo.Context) error { return c.Stream(http.StatusOK, "text/plain", c.Request().Body) },
		"context": func(c *echo.Context) error {
			c.SetRequest(c.Request().WithContext(context.WithValue(c.Request().Context(), userKey{}, "ann")))
			return c.String(http.StatusOK, contextState(c.Request().Context()))
		},
		"refusal":      func(c *echo.Context) error { return c.JSON(http.StatusPaymentRequired, receipt) },
		"server error": func(c *echo.Context) error { return c.String(http.StatusBadGateway, "down") },
		"panic":        func(*echo.Context) error { panic("bug") },
		"panic after writing": func(c *echo.Context) error {
			_ = c.JSON(http.StatusCreated, receipt)
			panic("bug")
		},
		"headers": func(c *echo.Context) error {
			c.Response().Header().Add("Vary", "Accept-Language")
			c.Response().Header().Set("X-Payment", "7")
			c.SetCookie(&http.Cookie{Name: "cart", Value: "empty"})
			return c.JSON(http.StatusCreated, receipt)
		},
		"stream":              func(c *echo.Context) error { return echo.WrapHandler(standardHandlers["stream"])(c) },
		"not found":           failsInEcho5(echo.ErrNotFound),
		"named error":         failsInEcho5(errNamed),
		"wrapped named error": failsInEcho5(fmt.Errorf("charging: %w", idem.Permanent(errNamed))),
		"unnamed error":       failsInEcho5(errUnnamed),
		"unknown error":       failsInEcho5(errUnknown),
		"transient error":     failsInEcho5(errTransient),
		"error with a status": func(c *echo.Context) error {
			c.Response().Header().Set("Link", "</cards>")
			return echo.NewHTTPError(http.StatusPaymentRequired, "declined")
		},
		"error of the server": failsInEcho5(echo.NewHTTPError(http.StatusBadGateway, "down")),
		"error of binding":    func(c *echo.Context) error { return c.Bind(new([]int)) },
		"error after writing": func(c *echo.Context) error { return errors.Join(c.JSON(http.StatusCreated, receipt), errUnknown) },
	},
	adapter: idemecho5.Middleware,
	build: func(seen *observation, chain []echo.MiddlewareFunc, handlers map[string]echo.HandlerFunc) application {
		app := echo.New()
		app.Logger = quiet
		app.HTTPErrorHandler = func(c *echo.Context, err error) {
			seen.rendered++
			if status := statusOf(err); status != 0 && !echo5Response(c).Committed {
				_ = c.String(status, err.Error())
				return
			}
			echo.DefaultHTTPErrorHandler(false)(c, err)
		}
		app.Use(middleware.RecoverWithConfig(middleware.RecoverConfig{DisablePrintStack: true}), func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error {
				err := next(c)
				seen.sawError(err)
				_, inRun := idem.FromContext(c.Request().Context())
				response := echo5Response(c)
				seen.state = fmt.Sprintf("status %d, committed %t, user %v, run %t", max(response.Status, http.StatusOK), response.Committed, c.Request().Context().Value(userKey{}), inRun)
				return err
			}
		})
		app.Use(chain...)
		for name, h := range handlers {
			app.POST(pathOf(name), func(c *echo.Context) error {
				seen.runs++
				return h(c)
			})
		}
		return application{handler: app}
	},
}
