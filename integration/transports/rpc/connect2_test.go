package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect2"
)

// isConnect2 reports whether the server uses version 2 of Connect. Its clients still use version 1.
func (p protocol) isConnect2() bool { return strings.HasPrefix(string(p), "connect2") }

// protectConnect2 serves the methods behind idemconnect2, or without it if procedures is nil.
func protectConnect2(t *testing.T, procedures map[string]*idem.Operation, shared []sharedOption, methods ...connect.Method) http.Handler {
	t.Helper()
	interceptors := []connect.ServerInterceptor{recoverConnect2}
	if procedures != nil {
		opts := []idemconnect2.Option{idemconnect2.WithoutPrincipal(), idemconnect2.WithLogger(quiet)}
		for _, o := range shared {
			opts = append(opts, o.connect2)
		}
		protect, err := idemconnect2.Interceptor(procedures, opts...)
		testenv.Must(t, err)
		interceptors = append(interceptors, protect)
	}

	server := connect.NewServer(interceptors...)
	server.Register(methods...)
	mux := http.NewServeMux()
	connecthttp.Mount(mux, server)
	return mux
}

func recoverConnect2(next connect.ServerFunc) connect.ServerFunc {
	return func(ctx context.Context, spec connect.Spec, stream connect.ServerStream) (err error) {
		defer func() {
			if value := recover(); value != nil {
				err = connect.Errorf(connect.CodeInternal, "recovered %v", value)
			}
		}()
		return next(ctx, spec, stream)
	}
}

// connect2Method does what Connect's generated code does. zero is an empty request.
func connect2Method[Req, Res proto.Message](procedure string, zero Req, handle func(context.Context, Req) (Res, error)) connect.Method {
	return connect.Method{Spec: connect.Spec{Procedure: procedure}, Handler: func(ctx context.Context, _ connect.Spec, stream connect.ServerStream) error {
		request := proto.CloneOf(zero)
		if err := stream.Receive(request); err != nil {
			return err
		}
		response, err := handle(ctx, request)
		if err != nil {
			return connect2Error(err)
		}
		return stream.Send(response)
	}}
}

// connect2Error is like connectError.
func connect2Error(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	translated := connect.NewError(connect.Code(s.Code()), s.Message())
	for _, d := range s.Proto().GetDetails() {
		detail, detailErr := connectproto.NewErrorDetail(d)
		if detailErr != nil {
			return errors.Join(err, detailErr)
		}
		translated = translated.WithDetail(detail)
	}
	return fmt.Errorf("wrapped: %w", translated)
}
