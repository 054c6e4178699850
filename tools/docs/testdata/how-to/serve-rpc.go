package guide

import (
	"context"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/tools/docs/code/pb"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemmcp"
)

type Payment struct{ Cents int }

var (
	payments     *idem.Operation
	recoverer    grpc.UnaryServerInterceptor
	authenticate grpc.UnaryServerInterceptor
	tenantOf     func(context.Context) (string, error)
	server       *mcp.Server
	pay          func(context.Context, *mcp.CallToolRequest, Payment) (*mcp.CallToolResult, string, error)
)
