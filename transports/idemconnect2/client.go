package idemconnect2

import (
	"context"
	"sync"

	"connectrpc.com/connect/v2"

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
// Each call has a new key, even if you reuse its context, so put any retry interceptor after this
// one. If your own code retries, set the key yourself, in a context from [connect.NewClientContext]
// that you use for no other call.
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
func ClientInterceptor(procedures Procedures, opts ...ClientOption) (connect.ClientInterceptor, error) {
	keys, err := rpc.NewClientKeys("idemconnect2", procedures, opts)
	if err != nil {
		return nil, err
	}
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			if spec.StreamType != connect.StreamTypeUnary {
				return next(ctx, spec)
			}

			removeKey, err := addKey(ctx, keys, spec.Procedure)
			if err != nil {
				return nil, err
			}
			stream, err := next(ctx, spec)
			if err != nil {
				removeKey()
				return nil, rpc.WithReason(err, protocol{}.Status(err))
			}
			return clientStream{ClientStream: stream, removeKey: removeKey}, nil
		}
	}, nil
}

// addKey sets a key unless the caller did. It has to be removed after the call, because programs reuse
// a context that holds their credentials, and their next payment would count as a retry.
func addKey(ctx context.Context, keys rpc.ClientKeys, procedure string) (remove func(), _ error) {
	call, ok := connect.CallInfoForClientContext(ctx)
	if !ok || call.RequestHeader().Has(keys.Header) {
		return func() {}, nil
	}
	key, err := keys.For(ctx, procedure)
	if key == "" {
		return func() {}, err
	}
	call.RequestHeader().Set(keys.Header, key)
	return sync.OnceFunc(func() { call.RequestHeader().Delete(keys.Header) }), nil
}

// clientStream is a unary call, which ends with either Receive or Close.
type clientStream struct {
	connect.ClientStream

	removeKey func()
}

func (s clientStream) Receive(response any) error {
	defer s.removeKey()
	err := s.ClientStream.Receive(response)
	return rpc.WithReason(err, protocol{}.Status(err))
}

func (s clientStream) Close() error {
	defer s.removeKey()
	return s.ClientStream.Close()
}
