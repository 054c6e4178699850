package connect_test

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
)

type version1 struct{}

func (version1) protect(procedures map[string]*idem.Operation, handle handler, opts ...option) (http.Handler, error) {
	var own []idemconnect.Option
	for _, o := range opts {
		own = append(own, o.v1)
	}
	protect, err := idemconnect.Interceptor(procedures, own...)
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	mount1[pb.SimpleRequest, pb.SimpleResponse](mux, unary, handle, protect)
	mount1[pb.SimpleRequest, pb.SimpleResponse](mux, other, handle, protect)
	mount1[pb.Empty, pb.Empty](mux, empty, handle, protect)
	mount1[pb.ReconnectParams, pb.Empty](mux, start, handle, protect)
	return mux, nil
}

func mount1[Req, Res any](mux *http.ServeMux, procedure string, handle handler, protect connect.Interceptor) {
	recovered := func(context.Context, connect.Spec, http.Header, any) error {
		return connect.NewError(connect.CodeInternal, nil)
	}
	mux.Handle(procedure, connect.NewUnaryHandler(procedure, func(ctx context.Context, r *connect.Request[Req]) (*connect.Response[Res], error) {
		message, err := handle(ctx, r.Header(), r.Any().(proto.Message))
		if err != nil {
			return nil, err
		}
		return connect.NewResponse(any(message).(*Res)), nil
	}, connect.WithRecover(recovered), connect.WithInterceptors(protect)))
}

func (version1) client(server *httptest.Server, protocol string, intercept *interceptor) (invoker, error) {
	opts := map[string][]connect.ClientOption{"json": {connect.WithProtoJSON()}, "grpc": {connect.WithGRPC()}, "grpcweb": {connect.WithGRPCWeb()}}[protocol]
	if intercept != nil {
		addKeys, err := idemconnect.ClientInterceptor(intercept.procedures, intercept.opts...)
		if err != nil {
			return nil, err
		}
		opts = append(opts, connect.WithInterceptors(addKeys))
	}
	return func(ctx context.Context, procedure string, header http.Header, request proto.Message) answer {
		url := server.URL + procedure
		switch request := request.(type) {
		case *pb.Empty:
			return call1(ctx, connect.NewClient[pb.Empty, pb.Empty](server.Client(), url, opts...), header, request)
		case *pb.ReconnectParams:
			return call1(ctx, connect.NewClient[pb.ReconnectParams, pb.Empty](server.Client(), url, opts...), header, request)
		}
		return call1(ctx, connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](server.Client(), url, opts...), header, request.(*pb.SimpleRequest))
	}, nil
}

func call1[Req, Res any](ctx context.Context, client *connect.Client[Req, Res], header http.Header, message *Req) answer {
	req := connect.NewRequest(message)
	maps.Copy(req.Header(), header)
	res, err := client.CallUnary(ctx, req)
	if err == nil {
		return newAnswer(version1{}, res.Msg, res.Header().Get(idemconnect.ReplayedHeader), nil)
	}
	var replayed string
	if e, ok := errors.AsType[*connect.Error](err); ok {
		replayed = e.Meta().Get(idemconnect.ReplayedHeader)
	}
	return newAnswer(version1{}, nil, replayed, err)
}

func (version1) newError(code codes.Code, message string, cause error) error {
	return connect.NewError(connect.Code(code), cmp.Or(cause, errors.New(message)))
}

func (version1) status(err error) *status.Status {
	e, ok := errors.AsType[*connect.Error](err)
	if !ok {
		return nil
	}
	s := status.New(codes.Code(e.Code()), e.Message()).Proto()
	for _, d := range e.Details() {
		s.Details = append(s.Details, &anypb.Any{TypeUrl: "type.googleapis.com/" + d.Type(), Value: d.Bytes()})
	}
	return status.FromProto(s)
}

func (version1) keyOptions(procedure string) []idem.KeyOption {
	return idemconnect.KeyOptions(procedure, "")
}

func TestVersion1RequestThatIsSentAgainKeepsItsKey(t *testing.T) {
	t.Parallel()
	s := serve(t, version1{}, operation(t, idem.AtLeastOnce))
	addKeys, err := idemconnect.ClientInterceptor(idemconnect.ForProcedures(unary))
	testenv.Must(t, err)
	client := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](s.server.Client(), s.server.URL+unary,
		connect.WithInterceptors(addKeys))
	req := connect.NewRequest(request("500"))
	for range 2 {
		testenv.Must(t, testenv.ErrorOf(client.CallUnary(t.Context(), req)))
	}
	if s.runs.Load() != 1 {
		t.Errorf("the handler ran %d times, want once", s.runs.Load())
	}
}

func TestVersion1ResponseCanBeRecorded(t *testing.T) {
	t.Parallel()
	if a := answerAfterResolving(t, version1{}, idem.Succeeded(connect.NewResponse(response("booked")))); a.body != "booked" || !a.replayed {
		t.Errorf("got %+v, want a replay of the response", a)
	}
}
