//go:build snippets

package guide

import (
	"context"
	"net/http"

	"connectrpc.com/connect"

	"github.com/idem-go/idem"
	paymentsv1connect "github.com/idem-go/idem/tools/docs/code/pb"
	"github.com/idem-go/idem/transports/idemconnect"
)

var (
	payments     *idem.Operation
	server       any
	authenticate connect.Interceptor
	tenantOf     func(context.Context, connect.AnyRequest) (string, error)
	recovered    func(context.Context, connect.Spec, http.Header, any) error
	mux          *http.ServeMux
	url          string
)
