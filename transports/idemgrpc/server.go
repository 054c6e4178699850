package idemgrpc

import (
	"context"
	"strings"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// UnaryServerInterceptor returns an interceptor that protects the methods in the map. It runs each
// call of such a method as a call of the method's operation. Use the generated constants, such as
// pb.Payments_Charge_FullMethodName, as the names of the methods. Methods that are not in the map
// run without protection. UnaryServerInterceptor returns an [*idem.Error] whose Reason is
// [idem.ErrConfig] if an option is invalid or a method cannot be protected, for example because it
// streams.
//
// If the handler returns a status, the guarantee of the operation decides what happens:
//
//   - AtLeastOnce: a final code (see [WithFinal]) is stored and replayed. After any other code, the
//     failure policy of the operation decides; by default a retry runs the handler again.
//   - AtMostOnce: every response and status is stored and replayed. If the handler did not return, duplicates get OUTCOME_UNKNOWN.
//   - ExactlyOnce: the handler gets its transaction from idemsql.Tx(ctx). Every code except OK
//     rolls the transaction back; see [WithRollback].
//
// If the handler returns an error that is not a status, the error has the same effect on the key as
// an error returned by the function passed to [idem.Execute].
//
// The client gets such an error with the code that gRPC gives it, usually UNKNOWN. If the handler
// wraps a status in [idem.Transient] or [idem.Permanent], that mark decides what happens to the
// key, whatever the code is. The client still gets the code.
//
// # Rare cases
//
// A handler may return the [*idem.Error] of another call that it has made, to [idem.Execute] or to
// another server. For ErrInProgress, ErrOutcomeUnknown, ErrStore and ErrLeaseLost, the client gets
// the matching [Reason]. The message then says that another operation is the cause, and the
// ErrorInfo has the metadata "nested": "true". For any other *idem.Error, the client gets
// MISCONFIGURED, and the error is logged.
func UnaryServerInterceptor(methods map[string]*idem.Operation, opts ...Option) (grpc.UnaryServerInterceptor, error) {
	i, err := rpc.New("idemgrpc", rpc.Protocol[any, any](protocol{}), methods, opts)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
		return i.Call(ctx, info.FullMethod, req, func(run context.Context, req any) (any, error) {
			res, err := handler(&handlerContext{run, ctx}, req)
			if err != nil && ctx.Err() != nil && strings.Contains(err.Error(), streamMissingErrorText) {
				err = idem.Transient(err)
			}
			return res, err
		})
	}, nil
}

// streamMissingErrorText is the text of the error that [grpc.SetSendCompressor] returns after the client has disconnected. That error has
// neither a type nor a status, and must not become the outcome of the key.
const streamMissingErrorText = "failed to fetch the stream from the given context"

// handlerContext is the context of a handler. While the client is connected, the context contains gRPC's own stream,
// because [grpc.SetSendCompressor] accepts no other type.
type handlerContext struct {
	context.Context //nolint:containedctx // it is a context itself

	clientCtx context.Context //nolint:containedctx // it ends when the client disconnects
}

// Value implements [context.Context].
func (c *handlerContext) Value(key any) any {
	v := c.Context.Value(key)
	if s, ok := v.(grpc.ServerTransportStream); ok && c.clientCtx.Err() != nil {
		return disconnectedStream{s}
	}
	return v
}

// disconnectedStream is the stream of a call whose client has disconnected. It drops headers and trailers without an error, so
// that the handler continues.
type disconnectedStream struct{ grpc.ServerTransportStream }

func (disconnectedStream) SetHeader(metadata.MD) error  { return nil }
func (disconnectedStream) SendHeader(metadata.MD) error { return nil }
func (disconnectedStream) SetTrailer(metadata.MD) error { return nil }

// protocol implements [rpc.Protocol].
type protocol struct{}

func (protocol) Entry(ctx context.Context, _ any, name string) []string {
	return metadata.ValueFromIncomingContext(ctx, name)
}

func (protocol) Message(reqOrRes any) any { return reqOrRes }

func (protocol) Status(err error) *statuspb.Status {
	if s, ok := status.FromError(err); ok {
		return s.Proto()
	}
	return nil
}

func (protocol) Error(s *statuspb.Status) error { return status.ErrorProto(s) }

func (protocol) Replay(ctx context.Context, m proto.Message, s *statuspb.Status) (any, error) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(ReplayedEntry, "true")) // fails only if ctx does not belong to a server
	if s != nil {
		return nil, status.ErrorProto(s)
	}
	return m, nil
}
