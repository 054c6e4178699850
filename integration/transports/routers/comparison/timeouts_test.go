package comparison_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/timeout"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// slowPayment is a handler whose first run outlasts a timeout.
type slowPayment struct {
	protect  protection
	charges  atomic.Int32
	begun    chan struct{}
	answered chan struct{} // the client has got the answer of the timeout
	ended    chan struct{} // the first call of idem has ended
	log      testenv.Log
}

func newSlowPayment(t *testing.T, g idem.Guarantee) *slowPayment {
	t.Helper()
	p := &slowPayment{begun: make(chan struct{}), answered: make(chan struct{}), ended: make(chan struct{})}
	end := sync.OnceFunc(func() { close(p.ended) })
	op := stores.Operation(t, "payments", stores.Memory(t), g, idem.WithLeaseTTL(time.Hour),
		idem.WithObserver(idem.Observer{End: func(context.Context, idem.Info, error, time.Duration) { end() }}))
	var err error
	p.protect, err = idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(p.log.Logger()))
	testenv.Must(t, err)
	return p
}

// charge makes the time run out in the first run, and returns when the client has been told so.
func (p *slowPayment) charge(expire func()) {
	if p.charges.Add(1) == 1 {
		close(p.begun)
		expire()
		<-p.answered
	}
}

func slowFiber(inside bool, respond fiber.Handler) func(*slowPayment) application {
	return func(p *slowPayment) application {
		limit := timeout.New(func(c fiber.Ctx) error { return c.Next() }, timeout.Config{Timeout: time.Hour})
		chain := []fiber.Handler{func(c fiber.Ctx) error {
			ctx, expire := context.WithCancel(c.Context())
			defer expire()
			c.SetContext(ctx)
			c.Locals(userKey{}, func() { expire() })
			return limit(c)
		}, idemfiber3.Middleware(p.protect)}
		if inside {
			slices.Reverse(chain)
		}
		app := fiber.New()
		app.Post("/pay", chain[0], chain[1], func(c fiber.Ctx) error {
			p.charge(c.Locals(userKey{}).(func()))
			return respond(c)
		})
		return application{fast: app.Handler()}
	}
}

func slowGin(inside bool) func(*slowPayment) application {
	return func(p *slowPayment) application {
		expired := make(chan struct{}) // the chain goes on only after the time has run out
		expiring := ginTimeout(time.Nanosecond, func(c *gin.Context) {
			close(expired)
			<-p.begun
			c.String(http.StatusRequestTimeout, "too late")
		})
		chain := []gin.HandlersChain{{expiring, func(*gin.Context) { <-expired }}, {idemgin.Middleware(p.protect)}}
		if p.charges.Load() > 0 { // the retry is in time
			chain[0] = nil
		}
		if inside {
			slices.Reverse(chain)
		}
		app := gin.New()
		app.Use(slices.Concat(chain...)...)
		app.POST("/pay", func(*gin.Context) { p.charge(func() {}) })
		return application{handler: app}
	}
}

func slowEcho4(recycled bool) func(*slowPayment) application {
	return func(p *slowPayment) application {
		app := echo.New()
		app.POST("/pay", func(c echo.Context) error {
			p.charge(c.Get("expire").(context.CancelFunc))
			if recycled { // as the pool of echo does for the next request
				c.Reset(httptest.NewRequest(http.MethodGet, "/", http.NoBody), httptest.NewRecorder())
			}
			return c.String(http.StatusCreated, "paid")
		}, func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				ctx, expire := context.WithCancel(c.Request().Context())
				defer expire()
				c.SetRequest(c.Request().WithContext(ctx))
				c.Set("expire", expire)
				return next(c)
			}
		}, middleware.TimeoutWithConfig(middleware.TimeoutConfig{Timeout: time.Hour}), idemecho4.Middleware(p.protect)) //nolint:staticcheck // still in use
		return application{handler: app}
	}
}

func TestAnswerOfATimeoutIsNotThatOfTheHandler(t *testing.T) {
	t.Parallel()
	paid := func(c fiber.Ctx) error { return c.SendString("paid") }
	created := func(c fiber.Ctx) error { return c.Status(http.StatusCreated).SendString("paid") }
	for name, c := range map[string]struct {
		build  func(*slowPayment) application
		status int
		body   string // a part of the retry's body; empty: the key is held, because the handler may be running
		logged bool
	}{
		"Fiber 3, before":                {slowFiber(false, created), http.StatusCreated, "paid", false},
		"Fiber 3, before, no status":     {slowFiber(false, paid), http.StatusOK, "paid", false},
		"Fiber 3, before, silence":       {slowFiber(false, failsInFiber3(nil)), http.StatusConflict, "response_omitted", true},
		"Fiber 3, after":                 {slowFiber(true, paid), http.StatusConflict, "", true},
		"gin, before":                    {slowGin(false), http.StatusConflict, "response_omitted", true},
		"gin, after":                     {slowGin(true), http.StatusConflict, "", true},
		"echo 4, before":                 {slowEcho4(false), http.StatusCreated, "paid", false},
		"echo 4, before, context reused": {slowEcho4(true), http.StatusConflict, "response_omitted", true},
	} {
		for g, held := range map[idem.Guarantee]string{idem.AtLeastOnce: "in_progress", idem.AtMostOnce: "outcome_unknown"} {
			p, server := newSlowPayment(t, g), newServer(t)
			app := c.build(p)
			if first := server.send(t, app, new(observation), "pay", "k"); first.status < http.StatusRequestTimeout {
				t.Errorf("%s, %v: got %d, want the status of a timeout", name, g, first.status)
			}

			want := c.body
			if want == "" {
				want = held
				defer close(p.answered) //nolint:gocritic // the handler runs until the test ends
			} else {
				close(p.answered)
			}
			<-p.ended
			retry := server.send(t, c.build(p), new(observation), "pay", "k")
			if retry.status != c.status || !strings.Contains(retry.body, want) || p.charges.Load() != 1 {
				t.Errorf("%s, %v: got %d %q after %d charges, want %d with %q after 1", name, g, retry.status, retry.body, p.charges.Load(), c.status, want)
			}
			if got := p.log.Lines("timeout middleware"); (len(got) == 1) != c.logged {
				t.Errorf("%s, %v: got the log %q, want a warning: %t", name, g, got, c.logged)
			}
		}
	}
}
