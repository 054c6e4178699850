package idemconnect

import (
	"context"

	"connectrpc.com/connect"

	"github.com/idem-go/idem/transports/internal/rpc"
)

// Procedures selects the calls to which [ClientInterceptor] adds a key. Select only procedures that the
// server already protects, because net/http resends a request that has a key if its connection breaks.
type Procedures = rpc.Procedures

// ForProcedures selects unary procedures by their generated constants, such as
// paymentsv1connect.PaymentsChargeProcedure.
func ForProcedures(names ...string) Procedures { return rpc.ForProcedures(names) }

// ForAllProcedures selects every unary procedure. Use it if the server protects all of those that have
// an effect.
func ForAllProcedures() Procedures { return rpc.ForAllProcedures() }

// ClientInterceptor returns an interceptor that adds a random key to each call of the given procedures,
// unless the call already has a key header (see [KeyHeader] and [WithKeyHeader]). Inside a function that
// idem runs, use [idem.ContextWithPurpose] to derive the key from the run. A key that you choose in
// either way is sent to any procedure.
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
// ClientInterceptor returns [idem.ErrConfig] if an option is invalid, or if procedures is empty or has a
// name that isn't a unary procedure of an imported proto file.
func ClientInterceptor(procedures Procedures, opts ...ClientOption) (connect.Interceptor, error) {
	keys, err := rpc.NewClientKeys("idemconnect", procedures, opts)
	if err != nil {
		return nil, err
	}
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if req.Spec().IsClient && len(req.Header().Values(keys.Header)) == 0 {
				key, err := keys.For(ctx, req.Spec().Procedure)
				if err != nil {
					return nil, err
				}
				if key != "" {
					req.Header().Set(keys.Header, key)
				}
			}
			res, err := next(ctx, req)
			return res, rpc.WithReason(err, protocol{}.Status(err))
		}
	}), nil
}
