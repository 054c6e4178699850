// Package api stands for the code that oapi-codegen and ogen generate from the user's specification.
package api

import (
	"net/http"

	"github.com/idem-go/idem/tools/docs/code/echo"
)

type (
	MiddlewareFunc          func(http.Handler) http.Handler
	StdHTTPServerOptions    struct{ Middlewares []MiddlewareFunc }
	RegisterHandlersOptions struct {
		OperationMiddlewares map[string][]echo.MiddlewareFunc
	}
)

func HandlerWithOptions(any, StdHTTPServerOptions) http.Handler { return nil }

func RegisterHandlers(router, service any) {}

func RegisterHandlersWithOptions(router, service any, options RegisterHandlersOptions) {}

func NewServer(service, security any) (http.Handler, error) { return nil, nil }
