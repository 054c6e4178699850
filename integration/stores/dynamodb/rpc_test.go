package dynamodb

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemmcp"
)

const procedure = pb.TestService_UnaryCall_FullMethodName

var rpcTransports = map[string]transport{"gRPC": overGRPC(true), "gRPC without a key": overGRPC(false), "Connect": viaConnect, "MCP": viaMCP}

// describeMessage omits idem's own messages, whose wording may change.
func describeMessage(message string) string {
	return fmt.Sprint("declined ", message == errFunds.Error())
}

func payByRPC(ctx context.Context, fn work) (*pb.SimpleResponse, error) {
	if err := fn(ctx); err != nil {
		return nil, err
	}
	return &pb.SimpleResponse{Username: "paid"}, nil
}

func overGRPC(withKey bool) transport {
	return func(t *testing.T, op *idem.Operation, fn work) string {
		t.Helper()
		intercept, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{procedure: op},
			idemgrpc.WithoutPrincipal(), idemgrpc.WithOptionalKey(), idemgrpc.WithLogger(quiet))
		testenv.Must(t, err)
		ctx := t.Context()
		if withKey {
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, rand.Text()))
		}

		res, err := intercept(ctx, &pb.SimpleRequest{}, &grpc.UnaryServerInfo{FullMethod: procedure},
			func(ctx context.Context, _ any) (any, error) { return payByRPC(ctx, fn) })
		response, _ := res.(*pb.SimpleResponse)
		return fmt.Sprintf("%q, %v, %s", response.GetUsername(), status.Code(err), describeMessage(status.Convert(err).Message()))
	}
}

func viaConnect(t *testing.T, op *idem.Operation, fn work) string {
	t.Helper()
	intercept, err := idemconnect.Interceptor(map[string]*idem.Operation{procedure: op}, idemconnect.WithoutPrincipal(), idemconnect.WithLogger(quiet))
	testenv.Must(t, err)
	server := httptest.NewServer(connect.NewUnaryHandlerSimple(procedure, func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return payByRPC(ctx, fn)
	}, connect.WithInterceptors(intercept)))
	defer server.Close()

	request := connect.NewRequest(&pb.SimpleRequest{})
	request.Header().Set(idemconnect.KeyHeader, rand.Text())
	response, err := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](server.Client(), server.URL+procedure).CallUnary(t.Context(), request)
	if err != nil {
		return fmt.Sprintf("%v, %s", connect.CodeOf(err), describeMessage(err.(*connect.Error).Message())) //nolint:errorlint // the client's own error
	}
	return response.Msg.GetUsername()
}

func viaMCP(t *testing.T, op *idem.Operation, fn work) string {
	t.Helper()
	type receipt struct{ State string }
	server := mcp.NewServer(&mcp.Implementation{Name: "bank"}, nil)
	testenv.Must(t, idemmcp.AddTool(server, &mcp.Tool{Name: "pay"}, op, func(ctx context.Context, _ *mcp.CallToolRequest, _ struct{}) (*mcp.CallToolResult, receipt, error) {
		state, err := paid(fn(ctx))
		return nil, receipt{state}, err
	}, idemmcp.WithoutPrincipal(), idemmcp.WithLogger(quiet)))

	clientSide, serverSide := mcp.NewInMemoryTransports()
	testenv.Must(t, testenv.ErrorOf(server.Connect(t.Context(), serverSide, nil)))
	session, err := mcp.NewClient(&mcp.Implementation{Name: "agent"}, nil).Connect(t.Context(), clientSide, nil)
	testenv.Must(t, err)
	defer session.Close()

	res, err := session.CallTool(t.Context(), &mcp.CallToolParams{Name: "pay", Arguments: map[string]any{"idempotency_key": rand.Text()}})
	testenv.Must(t, err)
	return fmt.Sprintf("error %v, code %v, %v, %s",
		res.IsError, res.Meta["idempotency_code"], res.StructuredContent, describeMessage(res.Content[0].(*mcp.TextContent).Text))
}
