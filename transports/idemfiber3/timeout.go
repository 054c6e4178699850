package idemfiber3

import (
	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// renderError has the app's error handler write its response for err into c's.
func renderError(c fiber.Ctx, err error) error {
	original := c.RequestCtx()
	if original.LastTimeoutErrorResponse() == nil {
		return c.App().ErrorHandler(c, err)
	}

	// App.ErrorHandler ignores a request that timed out, so it receives a copy that didn't.
	// Calling the configured handler directly would skip those of mounted apps.
	var copied fasthttp.RequestCtx
	copied.Init2(original.Conn(), nil, true)
	copied.SetRemoteAddr(original.RemoteAddr())
	original.Request.CopyTo(&copied.Request)
	original.Response.CopyTo(&copied.Response)
	original.VisitUserValuesAll(copied.SetUserValue)
	defer copied.Response.CopyTo(&original.Response)

	copiedCtx := c.App().AcquireCtx(&copied)
	defer c.App().ReleaseCtx(copiedCtx)
	return c.App().ErrorHandler(copiedCtx, err)
}
