package guide

import (
	"context"
	"database/sql"
	"time"

	"connectrpc.com/connect/v2"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/tools/docs/code/pb"
	"github.com/idem-go/idem/tools/docs/code/pbconnect"
	"github.com/idem-go/idem/transports/idemconnect2"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemmcp"
)

type Payment struct{ Cents int }

var (
	ctx           context.Context
	db            *sql.DB
	payments      *idem.Operation
	recoverer     grpc.UnaryServerInterceptor
	authenticate  grpc.UnaryServerInterceptor
	tenantOf      func(context.Context) (string, error)
	recoverPanics connect.ServerInterceptor
	checkToken    connect.ServerInterceptor
	customerOf    func(context.Context, proto.Message) (string, error)
	transport     connect.Transport
	server        *mcp.Server
	pay           func(context.Context, *mcp.CallToolRequest, Payment) (*mcp.CallToolResult, string, error)
)
