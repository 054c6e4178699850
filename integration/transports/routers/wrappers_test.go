package routers_test

import (
	"net/http"
	"testing"

	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	fiber3 "github.com/gofiber/fiber/v3"
	adaptor3 "github.com/gofiber/fiber/v3/middleware/adaptor"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
)

func TestRoutersGenericWrapperIsRefusedBeforeTheHandlerRuns(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]builder{
		"echo 4": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := echo4.New()
			app.POST("/payments", echo4.WrapHandler(fn), echo4.WrapMiddleware(protect))
			return app
		},
		"echo 5": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := echo5.New()
			app.POST("/payments", echo5.WrapHandler(fn), echo5.WrapMiddleware(protect))
			return app
		},
		"Fiber 2": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := fiber2.New()
			app.Post("/payments", adaptor2.HTTPMiddleware(protect), adaptor2.HTTPHandler(fn))
			return toFast(app.Handler())
		},
		"Fiber 3": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := fiber3.New()
			app.Post("/payments", adaptor3.HTTPMiddleware(protect), adaptor3.HTTPHandler(fn))
			return toFast(app.Handler())
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := rules.Setup{Open: memory, Guarantee: idem.AtMostOnce, Build: build}.Serve(t)
			v.Handler = func(http.ResponseWriter, *http.Request) {}
			for range 2 { // a claim would turn the second response into a 409
				v.Send(rules.Request{Key: "k"}).WantProblem(t, http.StatusInternalServerError, "misconfigured")
			}
			if runs := v.Runs.Load(); runs != 0 {
				t.Errorf("got %d runs, want none", runs)
			}
		})
	}
}
