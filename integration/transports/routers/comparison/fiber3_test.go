package comparison_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/extractors"
	"github.com/gofiber/fiber/v3/middleware/basicauth"
	"github.com/gofiber/fiber/v3/middleware/cache"
	"github.com/gofiber/fiber/v3/middleware/compress"
	"github.com/gofiber/fiber/v3/middleware/cors"
	"github.com/gofiber/fiber/v3/middleware/earlydata"
	"github.com/gofiber/fiber/v3/middleware/encryptcookie"
	"github.com/gofiber/fiber/v3/middleware/etag"
	"github.com/gofiber/fiber/v3/middleware/favicon"
	"github.com/gofiber/fiber/v3/middleware/helmet"
	"github.com/gofiber/fiber/v3/middleware/idempotency"
	"github.com/gofiber/fiber/v3/middleware/keyauth"
	"github.com/gofiber/fiber/v3/middleware/limiter"
	"github.com/gofiber/fiber/v3/middleware/logger"
	recovery "github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/gofiber/fiber/v3/middleware/redirect"
	"github.com/gofiber/fiber/v3/middleware/requestid"
	"github.com/gofiber/fiber/v3/middleware/responsetime"
	"github.com/gofiber/fiber/v3/middleware/rewrite"
	"github.com/gofiber/fiber/v3/middleware/session"
	"github.com/gofiber/fiber/v3/middleware/skip"
	"github.com/gofiber/fiber/v3/middleware/timeout"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemfiber3"
)

func failsInFiber3(err error) fiber.Handler { return func(fiber.Ctx) error { return err } }

var fiber3Kit = kit[fiber.Handler, fiber.Handler]{
	middlewares: map[string]func() fiber.Handler{
		"nothing":       always(func(c fiber.Ctx) error { return c.Next() }),
		"basicauth":     always(basicauth.New(basicauth.Config{Authorizer: func(string, string, fiber.Ctx) bool { return true }})),
		"compress":      always(compress.New()),
		"cors":          always(cors.New()),
		"earlydata":     always(earlydata.New()),
		"encryptcookie": always(encryptcookie.New(encryptcookie.Config{Key: encryptcookie.GenerateKey(32)})),
		"etag":          always(etag.New()),
		"favicon":       always(favicon.New()),
		"helmet":        always(helmet.New()),
		"idempotency":   always(idempotency.New()),
		"cache":         always(cache.New()),
		"keyauth":       always(keyauth.New(keyauth.Config{Extractor: extractors.FromHeader("X-Api-Key"), Validator: func(fiber.Ctx, string) (bool, error) { return true, nil }})),
		"limiter":       always(limiter.New(limiter.Config{Max: 1e6, SkipFailedRequests: true})),
		"logger":        always(logger.New(logger.Config{Stream: io.Discard})),
		"recover":       always(recovery.New()),
		"redirect":      always(redirect.New(redirect.Config{RuleList: []redirect.Rule{{From: "/old", To: "/new"}}})),
		"requestid":     always(requestid.New()),
		"rewrite":       always(rewrite.New(rewrite.Config{RuleList: []rewrite.Rule{{From: "/old", To: "/new"}}})),
		"skip":          always(skip.New(etag.New(), func(fiber.Ctx) bool { return true })),
		"timeout":       always(timeout.New(func(c fiber.Ctx) error { return c.Next() }, timeout.Config{Timeout: time.Hour})),
		"errors": always(func(c fiber.Ctx) error {
			err := c.Next()
			if errors.Is(err, errNamed) {
				return fiber.NewError(http.StatusForbidden, "translated")
			}
			return err
		}),
		"session":      always(session.New()),
		"responsetime": always(responsetime.New()),
	},
	handlers: map[string]fiber.Handler{
		"JSON":         func(c fiber.Ctx) error { return c.Status(http.StatusCreated).JSON(receipt) },
		"no status":    func(c fiber.Ctx) error { return c.SendString(receipt["id"]) },
		"no content":   func(c fiber.Ctx) error { return c.SendStatus(http.StatusNoContent) },
		"silence":      failsInFiber3(nil),
		"redirect":     func(c fiber.Ctx) error { return c.Redirect().To("/payments/7") },
		"request body": func(c fiber.Ctx) error { return c.Send(c.Body()) },
		"context": func(c fiber.Ctx) error {
			c.SetContext(context.WithValue(c.Context(), userKey{}, "ann"))
			return c.SendString(contextState(c.Context()))
		},
		"refusal":      func(c fiber.Ctx) error { return c.Status(http.StatusPaymentRequired).JSON(receipt) },
		"server error": func(c fiber.Ctx) error { return c.Status(http.StatusBadGateway).SendString("down") },
		"panic":        func(fiber.Ctx) error { panic("bug") },
		"panic after writing": func(c fiber.Ctx) error {
			_ = c.Status(http.StatusCreated).JSON(receipt)
			panic("bug")
		},
		"session": func(c fiber.Ctx) error {
			if s := session.FromContext(c); s != nil {
				s.Set("cart", "empty")
			}
			return c.JSON(receipt)
		},
		"headers": func(c fiber.Ctx) error {
			c.Vary("Accept-Language")
			c.Set("X-Payment", "7")
			c.Cookie(&fiber.Cookie{Name: "cart", Value: "empty"})
			return c.Status(http.StatusCreated).JSON(receipt)
		},
		"stream":              func(c fiber.Ctx) error { return c.SendStream(strings.NewReader(receipt["id"])) },
		"not found":           failsInFiber3(fiber.ErrNotFound),
		"named error":         failsInFiber3(errNamed),
		"wrapped named error": failsInFiber3(fmt.Errorf("charging: %w", idem.Permanent(errNamed))),
		"unnamed error":       failsInFiber3(errUnnamed),
		"unknown error":       failsInFiber3(errUnknown),
		"transient error":     failsInFiber3(errTransient),
		"error with a status": func(c fiber.Ctx) error {
			c.Set("Link", "</cards>")
			return fiber.NewError(http.StatusPaymentRequired, "declined")
		},
		"error of the server": failsInFiber3(fiber.NewError(http.StatusBadGateway, "down")),
		"error after writing": func(c fiber.Ctx) error { return errors.Join(c.Status(http.StatusCreated).JSON(receipt), errNamed) },
	},
	adapter: idemfiber3.Middleware,
	build: func(seen *observation, chain []fiber.Handler, handlers map[string]fiber.Handler) application {
		app := fiber.New(fiber.Config{ErrorHandler: func(c fiber.Ctx, err error) error {
			seen.rendered++
			if status := statusOf(err); status != 0 {
				return c.Status(status).SendString(err.Error())
			}
			return fiber.DefaultErrorHandler(c, err)
		}})
		app.Use(recovery.New(), func(c fiber.Ctx) error {
			err := c.Next()
			seen.sawError(err)
			_, inRun := idem.FromContext(c.Context())
			seen.state = fmt.Sprintf("status %d, user %v, run %t", c.Response().StatusCode(), c.Context().Value(userKey{}), inRun)
			return err
		})
		for _, middleware := range chain {
			app.Use(middleware)
		}
		for name, h := range handlers {
			app.Post(pathOf(name), func(c fiber.Ctx) error {
				seen.runs++
				return h(c)
			})
		}
		return application{fast: app.Handler()}
	},
}
