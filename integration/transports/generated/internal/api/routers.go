package api

import (
	"fmt"
	"net/http"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"
)

const (
	paymentsRoute = "/accounts/:id/payments"
	quotesRoute   = "/quotes"
)

// RegisterHandlersOptions combines the options that oapi-codegen generates for the different
// routers.
type RegisterHandlersOptions struct {
	GinMiddlewares            []gin.HandlerFunc
	OperationMiddlewares      map[string][]echo4.MiddlewareFunc
	Echo5OperationMiddlewares map[string][]echo5.MiddlewareFunc
	Fiber2HandlerMiddleware   func(c *fiber2.Ctx, next fiber2.Handler) error
	Fiber3HandlerMiddleware   func(c fiber3.Ctx, next fiber3.Handler) error
}

// RegisterHandlers adds the API's routes to a gin, echo, or Fiber router.
func RegisterHandlers(router any, service Service) {
	RegisterHandlersWithOptions(router, service, RegisterHandlersOptions{})
}

// RegisterHandlersWithOptions adds the API's routes with middleware.
func RegisterHandlersWithOptions(router any, service Service, options RegisterHandlersOptions) {
	switch app := router.(type) {
	case *gin.Engine:
		registerOnGin(app, service, options)
	case *echo4.Echo:
		registerOnEcho4(app, service, options)
	case *echo5.Echo:
		registerOnEcho5(app, service, options)
	case *fiber2.App:
		registerOnFiber2(app, service, options)
	case *fiber3.App:
		registerOnFiber3(app, service, options)
	default:
		panic(fmt.Sprintf("api: unsupported router %T", router))
	}
}

func registerOnGin(app *gin.Engine, service Service, options RegisterHandlersOptions) {
	app.POST(paymentsRoute, func(c *gin.Context) {
		// The middleware is called as plain functions, rather than added to gin's chain.
		for _, middleware := range options.GinMiddlewares {
			if middleware(c); c.IsAborted() {
				return
			}
		}
		service.serve(c, c.Writer, c.Request)
	})
	app.POST(quotesRoute, func(c *gin.Context) { c.Status(http.StatusOK) })
}

func registerOnEcho4(app *echo4.Echo, service Service, options RegisterHandlersOptions) {
	app.POST(paymentsRoute, func(c echo4.Context) error {
		var p Payment
		if err := c.Bind(&p); err != nil {
			return err
		}
		status, err := service(c.Request().Context(), p)
		if err != nil {
			return err
		}
		return c.JSON(status, p)
	}, options.OperationMiddlewares["createPayment"]...)
	app.POST(quotesRoute, func(c echo4.Context) error { return c.NoContent(http.StatusOK) })
}

func registerOnEcho5(app *echo5.Echo, service Service, options RegisterHandlersOptions) {
	app.POST(paymentsRoute, func(c *echo5.Context) error {
		var p Payment
		if err := c.Bind(&p); err != nil {
			return err
		}
		status, err := service(c.Request().Context(), p)
		if err != nil {
			return err
		}
		return c.JSON(status, p)
	}, options.Echo5OperationMiddlewares["createPayment"]...)
	app.POST(quotesRoute, func(c *echo5.Context) error { return c.NoContent(http.StatusOK) })
}

func registerOnFiber2(app *fiber2.App, service Service, options RegisterHandlersOptions) {
	handler := func(c *fiber2.Ctx) error {
		var p Payment
		if err := c.BodyParser(&p); err != nil {
			return err
		}
		status, err := service(c.UserContext(), p)
		if err != nil {
			return err
		}
		return c.Status(status).JSON(p)
	}
	app.Post(paymentsRoute, func(c *fiber2.Ctx) error {
		if middleware := options.Fiber2HandlerMiddleware; middleware != nil {
			return middleware(c, handler)
		}
		return handler(c)
	})
	app.Post(quotesRoute, func(c *fiber2.Ctx) error { return c.SendStatus(http.StatusOK) })
}

func registerOnFiber3(app *fiber3.App, service Service, options RegisterHandlersOptions) {
	handler := func(c fiber3.Ctx) error {
		var p Payment
		if err := c.Bind().Body(&p); err != nil {
			return err
		}
		status, err := service(c.Context(), p)
		if err != nil {
			return err
		}
		return c.Status(status).JSON(p)
	}
	app.Post(paymentsRoute, func(c fiber3.Ctx) error {
		if middleware := options.Fiber3HandlerMiddleware; middleware != nil {
			return middleware(c, handler)
		}
		return handler(c)
	})
	app.Post(quotesRoute, func(c fiber3.Ctx) error { return c.SendStatus(http.StatusOK) })
}
