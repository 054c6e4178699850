package idemfiber3

import (
	"strconv"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem/transports/internal/router"
)

// minorVersion is 7 for Fiber 3.7.0. Fiber's timeout middleware behaves differently from one
// version to the next, and nothing in a request reveals how.
var minorVersion = func() int {
	digits, _, _ := strings.Cut(strings.TrimPrefix(fiber.Version, "3."), ".")
	minor, _ := strconv.Atoi(digits)
	return minor
}()

func timeoutStyle() router.TimeoutStyle {
	switch {
	case minorVersion <= 3:
		return router.TimeoutOverwrites
	case minorVersion <= 6:
		return router.TimeoutMayOverwrite // only with OnTimeout
	default:
		return router.TimeoutIsSeparate
	}
}

// renderError has the app's error handler write its response for err into c's.
func renderError(c fiber.Ctx, err error) error {
	original := c.RequestCtx()
	if minorVersion < 6 || original.LastTimeoutErrorResponse() == nil {
		return c.App().ErrorHandler(c, err)
	}

	// Since Fiber 3.6, App.ErrorHandler ignores a request that timed out, so it receives a copy
	// that didn't. Calling the configured handler directly would skip those of mounted apps.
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
