package idemfiber3_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/log"
	recovery "github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/gofiber/fiber/v3/middleware/timeout"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/timeouts"
	"github.com/idem-go/idem/transports/idemfiber3"
)

func TestMain(m *testing.M) {
	log.SetOutput(io.Discard) // the timeout middleware logs each panic with its stack
	os.Exit(m.Run())
}

// shop is an app with timeout middleware. The route and its error handler are in a mounted app.
type shop struct {
	onTimeout fiber.Handler
	inner     func(*timeouts.Payment) []fiber.Handler // the middleware right before the handler
}

func limit(p *timeouts.Payment, onTimeout fiber.Handler) fiber.Handler {
	limited := timeout.New(func(c fiber.Ctx) error { return c.Next() }, timeout.Config{Timeout: time.Hour, OnTimeout: onTimeout})
	return func(c fiber.Ctx) error {
		c.SetContext(p.Limit(c.Context()))
		return limited(c)
	}
}

func (s shop) serve(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	chain := []fiber.Handler{idemfiber3.Middleware(p.Protect), limit(p, s.onTimeout)}
	if p.TimeoutIsOutside {
		slices.Reverse(chain)
	}
	if s.inner != nil {
		chain = append(chain, s.inner(p)...)
	}

	mounted := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, err error) error {
		if errors.Is(err, timeouts.ErrDeclined) && c.Locals("customer") == "ann" {
			return c.Status(http.StatusPaymentRequired).SendString("declined")
		}
		return fiber.DefaultErrorHandler(c, err)
	}})
	for _, middleware := range chain {
		mounted.Use(middleware)
	}
	mounted.Post("/pay", func(c fiber.Ctx) error {
		return p.Handle(func(status int, body string) {
			if status != 0 {
				c.Status(status)
			}
			if body != "" {
				_ = c.SendString(body)
			}
		}, func(status int) error { return fiber.NewError(status) })
	})

	app := fiber.New()
	app.Use(recovery.New(), func(c fiber.Ctx) error {
		c.Locals("customer", "ann")
		return c.Next()
	})
	app.Use("/shop", mounted)

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := &fasthttp.Server{Handler: app.Handler()}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { testenv.Must(t, listener.Close()) })
	return "http://" + listener.Addr().String()
}

func TestRetryAfterTheDefaultTimeoutReceivesOnlyWhatTheHandlerSent(t *testing.T) {
	t.Parallel()
	timeouts.Router{Serve: shop{}.serve, Loses: timeouts.Ending.SendsNothing}.Run(t)
}

func TestRetryAfterACustomTimeoutReceivesOnlyWhatTheHandlerSent(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusRequestTimeout, http.StatusServiceUnavailable, http.StatusGatewayTimeout} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			t.Parallel()
			timeouts.Router{
				Serve: shop{onTimeout: func(c fiber.Ctx) error { return c.Status(status).JSON(fiber.Map{"error": "too slow"}) }}.serve,
				Loses: timeouts.Ending.SendsNothing,
			}.Run(t)
		})
	}
}

// Loggers hand an error to the error handler, which newer versions skip after a timeout.
func TestErrorThatALoggerHidesIsNotReplayedAsASuccess(t *testing.T) {
	t.Parallel()
	timeouts.Router{
		Serve: shop{inner: func(*timeouts.Payment) []fiber.Handler {
			return []fiber.Handler{func(c fiber.Ctx) error {
				if err := c.Next(); err != nil {
					return c.App().ErrorHandler(c, err)
				}
				return nil
			}}
		}}.serve,
		OnlyOutside: true,
		Loses:       func(timeouts.Ending) bool { return true },
		Skips:       func(e timeouts.Ending) bool { return !errors.Is(e.Err, timeouts.ErrDeclined) },
	}.Run(t)
}

// The inner timeout returns the same error as a handler that reports an outage, but its handler is
// still running.
func TestKeyIsHeldIfTimeoutsOnBothSidesGaveUp(t *testing.T) {
	t.Parallel()
	restoreContext := func(c fiber.Ctx) error { // as tracing middleware does
		defer c.SetContext(c.Context())
		return c.Next()
	}
	timeouts.Router{Serve: shop{inner: func(p *timeouts.Payment) []fiber.Handler {
		return []fiber.Handler{restoreContext, limit(p, nil)}
	}}.serve}.RunWithTwoTimeouts(t)
}
