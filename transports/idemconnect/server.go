package idemconnect

import (
	"context"
	"errors"

	"connectrpc.com/connect"
	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// Interceptor returns an interceptor that protects the procedures in the map. It runs each call of
// such a procedure as a call of the procedure's operation. Use the generated constants, such as
// paymentsv1connect.PaymentsChargeProcedure, as the names of the procedures. Procedures that are
// not in the map run without protection. Interceptor returns an [*idem.Error] whose Reason is
// [idem.ErrConfig] if an option is invalid or a procedure cannot be protected, for example because
// it streams.
//
// If the handler returns an error with a code, the guarantee of the operation decides what happens:
//
//   - AtLeastOnce: a final code (see [WithFinal]) is stored and replayed. After any other code, the
//     failure policy of the operation decides; by default a retry runs the handler again.
//   - AtMostOnce: every response and error is stored and replayed. If the handler did not return, duplicates get OUTCOME_UNKNOWN.
//   - ExactlyOnce: the handler gets its transaction from idemsql.Tx(ctx). Every code rolls the
//     transaction back; see [WithRollback].
//
// If the handler returns an error without a code, the error has the same effect on the key as an
// error returned by the function passed to [idem.Execute].
//
// The client gets such an error with the code that Connect gives it, usually unknown. If the
// handler wraps an error with a code in [idem.Transient] or [idem.Permanent], that mark decides
// what happens to the key, whatever the code is. The client still gets the code.
//
// # Rare cases
//
// A handler may return the [*idem.Error] of another call that it has made, to [idem.Execute] or to
// another server. For ErrInProgress, ErrOutcomeUnknown, ErrStore and ErrLeaseLost, the client gets
// the matching [Reason]. The message then says that another operation is the cause, and the
// ErrorInfo has the metadata "nested": "true". For any other *idem.Error, the client gets
// MISCONFIGURED, and the error is logged.
//
// Only procedures from a proto file can be protected.
func Interceptor(procedures map[string]*idem.Operation, opts ...Option) (connect.Interceptor, error) {
	i, err := rpc.New("idemconnect", rpc.Protocol[connect.AnyRequest, connect.AnyResponse](protocol{}), procedures, opts)
	if err != nil {
		return nil, err
	}
	return connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if req.Spec().IsClient {
				return next(ctx, req)
			}
			return i.Call(ctx, req.Spec().Procedure, req, next)
		}
	}), nil
}

// protocol implements [rpc.Protocol].
type protocol struct{}

func (protocol) Entry(_ context.Context, req connect.AnyRequest, name string) []string {
	return req.Header().Values(name)
}

func (protocol) Message(reqOrRes any) any {
	return reqOrRes.(interface{ Any() any }).Any() //nolint:forcetypeassert // both types have the method
}

func (protocol) Status(err error) *statuspb.Status {
	e, ok := errs.As[*connect.Error](err)
	if !ok {
		return nil
	}
	s := &statuspb.Status{Code: int32(e.Code()), Message: e.Message()} //nolint:gosec // there are 16 codes
	for _, d := range e.Details() {
		s.Details = append(s.Details, &anypb.Any{TypeUrl: "type.googleapis.com/" + d.Type(), Value: d.Bytes()})
	}
	return s
}

func (protocol) Error(s *statuspb.Status) error { return newError(s) }

func newError(s *statuspb.Status) *connect.Error {
	e := connect.NewError(connect.Code(s.GetCode()), errors.New(s.GetMessage())) //nolint:gosec // there are 16 codes
	for _, d := range s.GetDetails() {
		if detail, err := connect.NewErrorDetail(d); err == nil { // fails only if d cannot be encoded, but d is already encoded
			e.AddDetail(detail)
		}
	}
	return e
}

func (protocol) Replay(_ context.Context, m proto.Message, s *statuspb.Status) (connect.AnyResponse, error) {
	if s != nil {
		e := newError(s)
		e.Meta().Set(ReplayedHeader, "true")
		return nil, e
	}
	res := replayedResponse{connect.NewResponse(&emptypb.Empty{}), m}
	res.Header().Set(ReplayedHeader, "true")
	return res, nil
}

// replayedResponse is a response that contains a stored message.
type replayedResponse struct {
	connect.AnyResponse // carries the headers

	message proto.Message
}

func (r replayedResponse) Any() any { return r.message }
