// Package pb imitates the code that protoc and grpc-gateway generate for a service with two
// methods. Charge calls a [PaymentsServer], and Quote always succeeds.
package pb

import (
	"context"
	"errors"
	"net/http"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/structpb"
)

// The methods' full names.
const (
	Charge = "/payments.v1.Payments/Charge"
	Quote  = "/payments.v1.Payments/Quote"
)

// PaymentsServer implements Charge.
type PaymentsServer func(context.Context, *structpb.Struct) (*structpb.Struct, error)

func (s PaymentsServer) call(ctx context.Context, method string, req *structpb.Struct) (*structpb.Struct, error) {
	if method == Quote {
		return req, nil
	}
	return s(ctx, req)
}

// ServiceDesc describes the service to a gRPC server, which must have an interceptor.
func ServiceDesc(service PaymentsServer) *grpc.ServiceDesc {
	handlerFor := func(method string) grpc.MethodHandler {
		return func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			req := new(structpb.Struct)
			if err := decode(req); err != nil {
				return nil, err
			}
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
				return service.call(ctx, method, req)
			})
		}
	}
	return &grpc.ServiceDesc{
		ServiceName: "payments.v1.Payments",
		Methods:     []grpc.MethodDesc{{MethodName: "Charge", Handler: handlerFor(Charge)}, {MethodName: "Quote", Handler: handlerFor(Quote)}},
	}
}

// RegisterPaymentsHandler adds routes that forward requests over conn.
func RegisterPaymentsHandler(_ context.Context, mux *runtime.ServeMux, conn *grpc.ClientConn) error {
	return register(mux, runtime.AnnotateContext,
		func(ctx context.Context, method string, req *structpb.Struct, md *runtime.ServerMetadata) (*structpb.Struct, error) {
			res := new(structpb.Struct)
			return res, conn.Invoke(ctx, method, req, res, grpc.Header(&md.HeaderMD), grpc.Trailer(&md.TrailerMD))
		})
}

// RegisterPaymentsHandlerServer adds routes that call the service directly.
func RegisterPaymentsHandlerServer(_ context.Context, mux *runtime.ServeMux, service PaymentsServer) error {
	return register(mux, runtime.AnnotateIncomingContext,
		func(ctx context.Context, method string, req *structpb.Struct, _ *runtime.ServerMetadata) (*structpb.Struct, error) {
			return service.call(ctx, method, req)
		})
}

type (
	annotator func(context.Context, *runtime.ServeMux, *http.Request, string, ...runtime.AnnotateContextOption) (context.Context, error)
	invoker   func(ctx context.Context, method string, req *structpb.Struct, md *runtime.ServerMetadata) (*structpb.Struct, error)
)

func register(mux *runtime.ServeMux, annotate annotator, invoke invoker) error {
	handlerFor := func(method string) runtime.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request, _ map[string]string) {
			inbound, outbound := runtime.MarshalerForRequest(mux, r)
			req := new(structpb.Struct)
			ctx, err := annotate(r.Context(), mux, r, method)
			if err = errors.Join(err, inbound.NewDecoder(r.Body).Decode(req)); err != nil {
				runtime.HTTPError(r.Context(), mux, outbound, w, r, err)
				return
			}

			var md runtime.ServerMetadata
			res, err := invoke(ctx, method, req, &md)
			ctx = runtime.NewServerMetadataContext(ctx, md)
			if err != nil {
				runtime.HTTPError(ctx, mux, outbound, w, r, err)
				return
			}
			runtime.ForwardResponseMessage(ctx, mux, outbound, w, r, res)
		}
	}
	return errors.Join(
		mux.HandlePath(http.MethodPost, "/accounts/{id}/payments", handlerFor(Charge)),
		mux.HandlePath(http.MethodPost, "/quotes", handlerFor(Quote)),
	)
}
