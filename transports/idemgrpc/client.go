package idemgrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// UnaryClientInterceptor returns an interceptor that sends a key with each unary call, using the
// one in the outgoing metadata (see [KeyEntry] and [WithKeyEntry]) or else a random one.
//
// Retries made by gRPC's retry policy reuse the key. If your own code repeats a call, such as after
// a crash, put the same key in the metadata each time, or the handler will run again. Inside a
// function that idem runs, use [idem.ContextWithPurpose] to derive the key from the run.
//
// The interceptor never changes the request message. A server with [WithKeyField] prefers the key
// in that field, so if you set the field, keep its value the same when you retry.
//
// If the server returns a [Reason] other than FORBIDDEN, the call's error contains both the status
// and an [*idem.Error], which you can extract with [errors.As]. When a function that idem runs
// returns such an error with [idem.ErrInProgress], it counts as a transient failure.
//
// If an option is invalid, every call fails with an [*idem.Error] whose reason is [idem.ErrConfig].
func UnaryClientInterceptor(opts ...ClientOption) grpc.UnaryClientInterceptor {
	entry, invalid := rpc.ClientKeyEntry("idemgrpc", opts)
	return func(
		ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
	) error {
		if invalid != nil {
			return invalid
		}
		if md, _ := metadata.FromOutgoingContext(ctx); len(md.Get(entry)) == 0 {
			key, err := enlist.OutgoingKey(ctx)
			if err != nil {
				return err
			}
			ctx = metadata.AppendToOutgoingContext(ctx, entry, key)
		}
		err := invoke(ctx, method, req, reply, cc, opts...)
		if reason := rpc.ReasonOf(protocol{}.Status(err)); reason != nil {
			return &remoteError{error: err, idemErr: reason}
		}
		return err
	}
}

// remoteError is a status of the server together with its reason.
type remoteError struct {
	error

	idemErr *idem.Error
}

// GRPCStatus lets [status.FromError] find the status.
func (e *remoteError) GRPCStatus() *status.Status { return status.Convert(e.error) }

func (e *remoteError) Unwrap() error { return e.idemErr }
