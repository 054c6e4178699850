package connect_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect2"
)

type version2 struct{}

func (version2) protect(procedures map[string]*idem.Operation, handle handler, opts ...option) (http.Handler, error) {
	var own []idemconnect2.Option
	for _, o := range opts {
		own = append(own, o.v2)
	}
	protect, err := idemconnect2.Interceptor(procedures, own...)
	if err != nil {
		return nil, err
	}

	server := connect.NewServer(recover2, protect)
	requests := map[string]proto.Message{unary: &pb.SimpleRequest{}, other: &pb.SimpleRequest{}, empty: &pb.Empty{}, start: &pb.ReconnectParams{}}
	for procedure, zero := range requests {
		server.Register(connect.Method{Spec: connect.Spec{Procedure: procedure}, Handler: func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
			request := proto.Clone(zero)
			if err := stream.Receive(request); err != nil {
				return err
			}
			call, _ := connect.CallInfoForServerContext(ctx)
			message, err := handle(ctx, maps.Collect(call.RequestHeader().All()), request)
			if err != nil {
				return err
			}
			return stream.Send(message)
		}})
	}
	mux := http.NewServeMux()
	connecthttp.Mount(mux, server)
	return mux, nil
}

func recover2(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
		defer func() {
			if recover() != nil {
				err = connect.NewError(connect.CodeInternal, "")
			}
		}()
		return next(ctx, spec, stream)
	}
}

func (v version2) client(server *httptest.Server, protocol string, intercept *interceptor) (invoker, error) {
	opts := map[string][]connecthttp.Option{
		"json": {connecthttp.WithProtoJSON()}, "grpc": {connecthttp.WithGRPC()}, "grpcweb": {connecthttp.WithGRPCWeb()},
	}[protocol]
	var interceptors []connect.ClientInterceptor
	if intercept != nil {
		addKeys, err := idemconnect2.ClientInterceptor(intercept.procedures, intercept.opts...)
		if err != nil {
			return nil, err
		}
		interceptors = append(interceptors, addKeys)
	}
	client := connect.NewClient(connecthttp.NewTransport(server.Client(), server.URL, opts...), interceptors...)

	return func(ctx context.Context, procedure string, header http.Header, request proto.Message) answer {
		ctx, call := connect.NewClientContext(ctx)
		for name, values := range header {
			call.RequestHeader().SetValues(name, values)
		}
		message := new(pb.SimpleResponse)
		err := client.CallUnary(ctx, connect.Spec{Procedure: procedure}, request, message)
		return newAnswer(v, message, call.ResponseHeader().Get(idemconnect2.ReplayedHeader), err)
	}, nil
}

func (version2) newError(code codes.Code, message string, cause error) error {
	return connect.NewError(connect.Code(code), message).WithCause(cause)
}

func (version2) status(err error) *status.Status {
	e, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return nil
	}
	s := status.New(codes.Code(e.Code()), e.Message()).Proto()
	for _, d := range e.Details() {
		s.Details = append(s.Details, connectproto.ErrorDetailToAny(d))
	}
	return status.FromProto(s)
}

func (version2) keyOptions(procedure string) []idem.KeyOption {
	return idemconnect2.KeyOptions(procedure, "")
}

func TestVersion2CallsThatShareAContextHaveTheirOwnKeys(t *testing.T) {
	t.Parallel()
	s := serve(t, version2{}, operation(t, idem.AtLeastOnce))
	addKeys, err := idemconnect2.ClientInterceptor(idemconnect2.ForProcedures(unary))
	testenv.Must(t, err)
	client := connect.NewClient(connecthttp.NewTransport(s.server.Client(), s.server.URL), addKeys)
	ctx, call := connect.NewClientContext(t.Context())
	call.RequestHeader().Set("Authorization", "ann")
	for range 2 {
		testenv.Must(t, client.CallUnary(ctx, connect.Spec{Procedure: unary}, request("500"), new(pb.SimpleResponse)))
	}
	if s.runs.Load() != 2 {
		t.Errorf("two payments ran the handler %d times", s.runs.Load())
	}
}

func TestVersion2ReplayRevealsNothingThatConnectHides(t *testing.T) {
	t.Parallel()
	inner := serve(t, version2{}, operation(t, idem.AtLeastOnce))
	inner.handle = answering("", connect.NewError(connect.CodeNotFound, "secret"))
	for code, err := range map[codes.Code]error{
		codes.Unknown:  idem.Permanent(errors.New("secret")),
		codes.Internal: inner.call("k", "500").err,
	} {
		s := serve(t, version2{}, operation(t, idem.AtMostOnce))
		s.handle = answering("", err)
		for _, replayed := range []bool{false, true} {
			if a := s.call("k", "500"); a.status.Code() != code || a.status.Message() != "" || a.replayed != replayed {
				t.Errorf("got %+v, want %v without a message, and a replay: %v", a, code, replayed)
			}
		}
	}
}
