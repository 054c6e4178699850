package idemconnect2

import (
	"context"
	"sync"

	"connectrpc.com/connect/v2"

	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// ClientInterceptor returns an interceptor that sends a key with each unary call. If the call's
// [connect.CallInfo] doesn't already have a key header (see [KeyHeader] and [WithKeyHeader]), the
// interceptor sends a random one. Inside a function that idem runs, use [idem.ContextWithPurpose]
// to derive the key from the run.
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
// If an option is invalid, every call fails with an [*idem.Error] whose reason is [idem.ErrConfig].
func ClientInterceptor(opts ...ClientOption) connect.ClientInterceptor {
	header, invalid := rpc.ClientKeyEntry("idemconnect2", opts)
	return func(next connect.ClientFunc) connect.ClientFunc {
		return func(ctx context.Context, spec connect.Spec) (connect.ClientStream, error) {
			if spec.StreamType != connect.StreamTypeUnary {
				return next(ctx, spec)
			}
			if invalid != nil {
				return nil, invalid
			}

			removeKey, err := addKey(ctx, header)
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
	}
}

// addKey sets a key unless the caller did. It has to be removed after the call, because programs reuse
// a context that holds their credentials, and their next payment would count as a retry.
func addKey(ctx context.Context, header string) (remove func(), _ error) {
	call, ok := connect.CallInfoForClientContext(ctx)
	if !ok || call.RequestHeader().Has(header) {
		return func() {}, nil
	}
	key, err := enlist.OutgoingKey(ctx)
	if err != nil {
		return nil, err
	}
	call.RequestHeader().Set(header, key)
	return sync.OnceFunc(func() { call.RequestHeader().Delete(header) }), nil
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
