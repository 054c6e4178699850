package idemconnect

import (
	"context"

	"connectrpc.com/connect"

	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// ClientInterceptor returns an interceptor that sends a key with each unary call. If the request
// doesn't already have a key header (see [KeyHeader] and [WithKeyHeader]), the interceptor sets a
// random one. Inside a function that idem runs, use [idem.ContextWithPurpose] to derive the key
// from the run.
//
// The key stays in the request after the call, so to retry, resend the same [connect.Request] or
// copy its key to a new one. Always create a new request for a call that isn't a retry.
//
// The interceptor never changes the request message. A server with [WithKeyField] prefers the key
// in that field, so if you set the field, keep its value the same when you retry.
//
// If the server returns a [Reason] other than FORBIDDEN, [errors.As] finds both the
// [*connect.Error] and an [*idem.Error] in the call's error. When a function that idem runs returns
// such an error with [idem.ErrInProgress], it counts as a transient failure.
//
// If an option is invalid, every call fails with an [*idem.Error] whose reason is [idem.ErrConfig].
func ClientInterceptor(opts ...ClientOption) connect.Interceptor {
	header, invalid := rpc.ClientKeyEntry("idemconnect", opts)
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if invalid != nil {
				return nil, invalid
			}
			if req.Spec().IsClient && len(req.Header().Values(header)) == 0 {
				key, err := enlist.OutgoingKey(ctx)
				if err != nil {
					return nil, err
				}
				req.Header().Set(header, key)
			}
			res, err := next(ctx, req)
			return res, rpc.WithReason(err, protocol{}.Status(err))
		}
	})
}
