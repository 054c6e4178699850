package idemfiber2_test

import (
	"errors"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	recovery "github.com/gofiber/fiber/v2/middleware/recover"
	"github.com/gofiber/fiber/v2/middleware/timeout"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/timeouts"
	"github.com/idem-go/idem/transports/idemfiber2"
)

func serveWithTimeout(t *testing.T, p *timeouts.Payment) string {
	t.Helper()
	limited := timeout.NewWithContext(func(c *fiber.Ctx) error { return c.Next() }, time.Hour)
	chain := []fiber.Handler{idemfiber2.Middleware(p.Protect), func(c *fiber.Ctx) error {
		c.SetUserContext(p.Limit(c.UserContext()))
		return limited(c)
	}}
	if p.TimeoutIsOutside {
		slices.Reverse(chain)
	}

	app := fiber.New(fiber.Config{DisableStartupMessage: true, ErrorHandler: func(c *fiber.Ctx, err error) error {
		if errors.Is(err, timeouts.ErrDeclined) {
			return c.Status(http.StatusPaymentRequired).SendString("declined")
		}
		return fiber.DefaultErrorHandler(c, err)
	}})
	app.Post(timeouts.Path, recovery.New(), chain[0], chain[1], func(c *fiber.Ctx) error {
		return p.Handle(func(status int, body string) {
			if status != 0 {
				c.Status(status)
			}
			if body != "" {
				_ = c.SendString(body)
			}
		}, func(status int) error { return fiber.NewError(status) })
	})

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	go func() { _ = app.Listener(listener) }()
	t.Cleanup(func() { testenv.Must(t, listener.Close()) })
	return "http://" + listener.Addr().String()
}

func TestRetryAfterATimeoutReceivesOnlyWhatTheHandlerSent(t *testing.T) {
	t.Parallel()
	timeouts.Router{Serve: serveWithTimeout, Waits: true}.Run(t)
}
