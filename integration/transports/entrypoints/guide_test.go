package entrypoints_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/gofiber/fiber/v2/middleware/adaptor"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemhttp"
)

// docs/how-to/test-crashes.md shows this test.
func TestFiberChargesOnce(t *testing.T) {
	t.Parallel()
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		charge := p.Effect("charge", idemtest.KeyedFor(24*time.Hour))
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour))
		p.Must(err)
		protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal())
		p.Must(err)

		app := fiber.New()
		app.Post("/payments", idemfiber2.Middleware(protect), func(c *fiber.Ctx) error {
			run, _ := idem.FromContext(c.UserContext())
			id, err := charge.Do(c.UserContext(), run.StepKey("charge"))
			if err != nil {
				return err
			}
			return c.SendString(id)
		})

		request := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
		request.Header.Set("Idempotency-Key", "order-7")
		return idemtest.HTTP(adaptor.FiberApp(app), request)
	}, idemtest.WithLateRetry(72*time.Hour))
}
