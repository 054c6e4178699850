package idemgrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// UnaryClientInterceptor returns an interceptor that sends a key with each unary call. If the
// outgoing metadata has a key (see [KeyEntry] and [WithKeyEntry]), the interceptor uses it.
// Otherwise it sends a random key. Retries by gRPC itself, because of a retry policy, have the same
// key. If your program itself repeats a call, for example after a crash, put the same key into the
// outgoing metadata each time. Otherwise each try has a new key, and the handler runs again.
// Inside a function that idem runs, [idem.ContextWithPurpose] derives the key from the run.
//
// If the server returns a status with a [Reason] other than FORBIDDEN, the error of the call
// contains both the status and an [*idem.Error], which [errors.As] finds. If an option is invalid,
// every call fails with an [*idem.Error] whose Reason is [idem.ErrConfig].
//
// If a function that idem runs returns such an error with [idem.ErrInProgress], that is a transient
// failure.
func UnaryClientInterceptor(opts ...ClientOption) grpc.UnaryClientInterceptor {
	entry, invalid := rpc.ClientKeyEntry("idemgrpc", opts)
	return func(
		ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
	) error {
		if invalid != nil {
			return invalid
		}
		if md, _ := metadata.FromOutgoingContext(ctx); len(md.Get(entry)) == 0 {
			key, err := bridge.OutgoingKey(ctx)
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
