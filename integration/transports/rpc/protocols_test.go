package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	connect2 "connectrpc.com/connect/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemconnect2"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// protocol selects the server and the client of a rule. Rules are written with the types of gRPC,
// which this file translates for Connect.
type protocol string

const nativeGRPC protocol = "grpc"

var connectProtocols = map[protocol][]connect.ClientOption{
	"connect-json":    {connect.WithProtoJSON()},
	"connect-grpc":    {connect.WithGRPC()},
	"connect-grpcweb": {connect.WithGRPCWeb()},

	"connect2-json":    {connect.WithProtoJSON()},
	"connect2-grpc":    {connect.WithGRPC()},
	"connect2-grpcweb": {connect.WithGRPCWeb()},
}

// sharedOption is an option that all interceptors have.
type sharedOption struct {
	grpc     idemgrpc.Option
	connect  idemconnect.Option
	connect2 idemconnect2.Option
}

func withOptionalKey() sharedOption {
	return sharedOption{idemgrpc.WithOptionalKey(), idemconnect.WithOptionalKey(), idemconnect2.WithOptionalKey()}
}

func withScope(name string, methods ...string) sharedOption {
	return sharedOption{idemgrpc.WithScope(name, methods...), idemconnect.WithScope(name, methods...), idemconnect2.WithScope(name, methods...)}
}

func withRollback(f func(codes.Code) bool) sharedOption {
	return sharedOption{
		idemgrpc.WithRollback(f),
		idemconnect.WithRollback(func(c connect.Code) bool { return f(codes.Code(c)) }),
		idemconnect2.WithRollback(func(c connect2.Code) bool { return f(codes.Code(c)) }),
	}
}

func withPrincipal(f func(context.Context) (string, error)) sharedOption {
	return sharedOption{idemgrpc.WithPrincipal(f), idemconnect.WithPrincipal(func(ctx context.Context, r connect.AnyRequest) (string, error) {
		principal, err := f(metadata.NewIncomingContext(ctx, metadata.MD(r.Header())))
		return principal, connectError(err)
	}), idemconnect2.WithPrincipal(func(ctx context.Context, _ proto.Message) (string, error) {
		call, _ := connect2.CallInfoForServerContext(ctx)
		principal, err := f(metadata.NewIncomingContext(ctx, maps.Collect(call.RequestHeader().All())))
		return principal, connect2Error(err)
	})}
}

func (p protocol) serve(t *testing.T, op *idem.Operation, opts ...sharedOption) *service {
	t.Helper()
	var forGRPC []idemgrpc.Option
	forConnect := []idemconnect.Option{idemconnect.WithoutPrincipal(), idemconnect.WithLogger(quiet)}
	for _, o := range opts {
		forGRPC = append(forGRPC, o.grpc)
		forConnect = append(forConnect, o.connect)
	}
	if p == nativeGRPC {
		return serve(t, op, forGRPC...)
	}

	s := &service{t: t}
	procedures := map[string]*idem.Operation{unary: op, cacheable: op}
	if p.isConnect2() {
		return s.listen(p, protectConnect2(t, procedures, opts,
			connect2Method(pb.TestService_EmptyCall_FullMethodName, &pb.Empty{}, s.EmptyCall),
			connect2Method(unary, &pb.SimpleRequest{}, s.UnaryCall), connect2Method(cacheable, &pb.SimpleRequest{}, s.UnaryCall)))
	}

	protect, err := idemconnect.Interceptor(procedures, forConnect...)
	testenv.Must(t, err)
	options := connect.WithHandlerOptions(connect.WithRecover(func(_ context.Context, _ connect.Spec, _ http.Header, value any) error {
		return connect.NewError(connect.CodeInternal, fmt.Errorf("recovered %v", value))
	}), connect.WithInterceptors(protect))

	mux := http.NewServeMux()
	mux.Handle(pb.TestService_EmptyCall_FullMethodName, connect.NewUnaryHandlerSimple(pb.TestService_EmptyCall_FullMethodName, s.EmptyCall, options))
	for _, procedure := range []string{unary, cacheable} {
		mux.Handle(procedure, connect.NewUnaryHandlerSimple(procedure, func(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			res, err := s.UnaryCall(ctx, r)
			return res, connectError(err)
		}, options))
	}
	return s.listen(p, mux)
}

func (s *service) listen(p protocol, handler http.Handler) *service {
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	s.t.Cleanup(server.Close)
	s.client = connectClient{server: server, options: connectProtocols[p]}
	return s
}

// connectError turns a status into a wrapped error of Connect. It leaves other errors as they are.
func connectError(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	translated := connect.NewError(connect.Code(s.Code()), errors.New(s.Message()))
	for _, d := range s.Proto().GetDetails() {
		detail, _ := connect.NewErrorDetail(d) // d is already encoded
		translated.AddDetail(detail)
	}
	return fmt.Errorf("wrapped: %w", translated)
}

// connectClient makes the calls of the rules with the client of Connect.
type connectClient struct {
	pb.TestServiceClient

	server  *httptest.Server
	options []connect.ClientOption
}

func (c connectClient) UnaryCall(ctx context.Context, r *pb.SimpleRequest, opts ...grpc.CallOption) (*pb.SimpleResponse, error) {
	return callConnect[pb.SimpleResponse](ctx, c, unary, r, opts)
}

func (c connectClient) CacheableUnaryCall(ctx context.Context, r *pb.SimpleRequest, opts ...grpc.CallOption) (*pb.SimpleResponse, error) {
	return callConnect[pb.SimpleResponse](ctx, c, cacheable, r, opts)
}

func (c connectClient) EmptyCall(ctx context.Context, r *pb.Empty, opts ...grpc.CallOption) (*pb.Empty, error) {
	return callConnect[pb.Empty](ctx, c, pb.TestService_EmptyCall_FullMethodName, r, opts)
}

func callConnect[Res, Req any](ctx context.Context, c connectClient, procedure string, message *Req, opts []grpc.CallOption) (*Res, error) {
	req := connect.NewRequest(message)
	entries, _ := metadata.FromOutgoingContext(ctx)
	for name, values := range entries {
		req.Header()[http.CanonicalHeaderKey(name)] = values
	}
	received := func(header http.Header) {
		for _, o := range opts {
			*o.(grpc.HeaderCallOption).HeaderAddr = metadata.Pairs(idemgrpc.ReplayedEntry, header.Get(idemconnect.ReplayedHeader))
		}
	}

	res, err := connect.NewClient[Req, Res](c.server.Client(), c.server.URL+procedure, c.options...).CallUnary(ctx, req)
	var failure *connect.Error
	if !errors.As(err, &failure) {
		received(res.Header())
		return res.Msg, nil
	}

	received(failure.Meta())
	s := status.New(codes.Code(failure.Code()), failure.Message()).Proto()
	for _, d := range failure.Details() {
		s.Details = append(s.Details, &anypb.Any{TypeUrl: "type.googleapis.com/" + d.Type(), Value: d.Bytes()})
	}
	return nil, status.ErrorProto(s)
}
