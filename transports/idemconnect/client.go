package idemconnect

import (
	"context"

	"connectrpc.com/connect"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// ClientInterceptor returns an interceptor that sends a key with each unary call. If the header of
// the request has a key (see [KeyHeader] and [WithKeyHeader]), the interceptor uses it. Otherwise
// it sets that header to a random key, which stays in the request after the call. To retry a call,
// send the same [connect.Request] again, or set the same key in a new one. For a call that is not a
// retry, always create a new request. Inside a function that idem runs, [idem.ContextWithPurpose]
// derives the key from the run.
//
// If the server returns an error with a [Reason] other than FORBIDDEN, the error of the call
// contains both the [*connect.Error] and an [*idem.Error]; [errors.As] finds each of them. If an
// option is invalid, every call fails with an [*idem.Error] whose Reason is [idem.ErrConfig].
//
// If a function that idem runs returns such an error with [idem.ErrInProgress], that is a transient
// failure.
func ClientInterceptor(opts ...ClientOption) connect.Interceptor {
	header, invalid := rpc.ClientKeyEntry("idemconnect", opts)
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if invalid != nil {
				return nil, invalid
			}
			if req.Spec().IsClient && len(req.Header().Values(header)) == 0 {
				key, err := bridge.OutgoingKey(ctx)
				if err != nil {
					return nil, err
				}
				req.Header().Set(header, key)
			}
			res, err := next(ctx, req)
			if reason := rpc.ReasonOf(protocol{}.Status(err)); reason != nil {
				return res, &remoteError{error: err, idemErr: reason}
			}
			return res, err
		}
	})
}

// remoteError is an error of the server together with its reason.
type remoteError struct {
	error

	idemErr *idem.Error
}

func (e *remoteError) Unwrap() []error { return []error{e.error, e.idemErr} }
