package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"connectrpc.com/connect"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestClientSendsAKeyAndFindsTheReason(t *testing.T) {
	t.Parallel()
	for protocol := range protocols {
		s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), protocol)
		with := s.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor()))
		var nested error
		s.handle = func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
			if string(r.Msg.GetPayload().GetBody()) == "outer" {
				again := connect.NewRequest(request("outer"))
				again.Header().Set(idemconnect.KeyHeader, r.Header().Get(idemconnect.KeyHeader))
				_, nested = with(ctx, again)
			}
			return response("done"), nil
		}
		for range 2 { // the client sends a new key for each call
			if a := s.callTo(t.Context(), with, "500"); a.body != "done" || a.replayed {
				t.Errorf("%s: got %+v, want the body \"done\" and no replay", protocol, a)
			}
		}
		if a := s.callTo(t.Context(), with, "outer"); a.body != "done" {
			t.Errorf("%s: got %+v, want the body \"done\"", protocol, a)
		}
		e, ok := errors.AsType[*idem.Error](nested)
		if !errors.Is(nested, idem.ErrInProgress) || connect.CodeOf(nested) != connect.CodeAborted || !ok || !e.Retryable() || e.RetryAfter <= 0 {
			t.Errorf("%s: got %v, want idem.ErrInProgress with the code Aborted and a time to retry", protocol, nested)
		}
	}
}

func TestInvalidConfigurationIsRefused(t *testing.T) {
	t.Parallel()
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	raw := operation(t, stores.Memory(t), idem.AtLeastOnce, idem.WithCodec(codec.Raw()))
	for _, row := range []struct {
		says, procedure string
		op              *idem.Operation
		opts            []idemconnect.Option
	}{
		{"streaming methods are not supported", pb.TestService_StreamingInputCall_FullMethodName, op, nil},
		{"streaming methods are not supported", pb.TestService_StreamingOutputCall_FullMethodName, op, nil},
		{"unknown method", "/plain.Service/Do", op, nil},
		{"unknown method", "grpc.testing.TestService/UnaryCall", op, nil},
		{"unknown method", "/grpc.testing.TestService", op, nil},
		{"operation must not be nil", unary, nil, nil},
		{"raw codec stores only []byte", unary, raw, nil},
		{"option must not be nil", unary, op, []idemconnect.Option{nil}},
		{"WithPrincipal: argument must not be nil", unary, op, []idemconnect.Option{idemconnect.WithPrincipal(nil)}},
		{"WithFingerprint: argument must not be nil", unary, op, []idemconnect.Option{idemconnect.WithFingerprint(nil)}},
		{"WithFinal: argument must not be nil", unary, op, []idemconnect.Option{idemconnect.WithFinal(nil)}},
		{"WithRollback: argument must not be nil", unary, op, []idemconnect.Option{idemconnect.WithRollback(nil)}},
		{"WithLogger: argument must not be nil", unary, op, []idemconnect.Option{idemconnect.WithLogger(nil)}},
	} {
		_, err := idemconnect.Interceptor(map[string]*idem.Operation{row.procedure: row.op}, row.opts...)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), row.says) {
			t.Errorf("%s: %v does not say %q", row.procedure, err, row.says)
		}
	}
	if _, err := idemconnect.Interceptor(nil); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
}
