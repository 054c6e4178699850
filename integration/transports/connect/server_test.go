package connect_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemconnect2"
)

func TestClientSendsAKeyAndFindsTheReason(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		for _, protocol := range protocols {
			s := serve(t, v, operation(t, idem.AtLeastOnce))
			s.protocol = protocol
			send := s.client(withInterceptor)
			var nested answer
			s.handle = func(ctx context.Context, header http.Header, request proto.Message) (proto.Message, error) {
				nested = send(ctx, unary, withKey(header.Get(idemconnect.KeyHeader)), request)
				return response("done"), nil
			}
			for range 2 { // the client sends a new key for each call
				if a := send(t.Context(), unary, nil, request("500")); a.body != "done" || a.replayed {
					t.Errorf("%s: got %+v, want the body \"done\" and no replay", protocol, a)
				}
			}
			e, ok := errors.AsType[*idem.Error](nested.err)
			if !errors.Is(nested.err, idem.ErrInProgress) || nested.status.Code() != codes.Aborted || !ok || !e.Retryable() || e.RetryAfter <= 0 {
				t.Errorf("%s: got %v, want idem.ErrInProgress with the code Aborted and a time to retry", protocol, nested.err)
			}
		}
	})
}

func TestInvalidConfigurationIsRefused(t *testing.T) {
	t.Parallel()
	op := operation(t, idem.AtLeastOnce)
	raw := operation(t, idem.AtLeastOnce, idem.WithCodec(codec.Raw()))
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		for _, row := range []struct {
			says, procedure string
			op              *idem.Operation
			opts            []option
		}{
			{"streaming methods are not supported", pb.TestService_StreamingInputCall_FullMethodName, op, nil},
			{"streaming methods are not supported", pb.TestService_StreamingOutputCall_FullMethodName, op, nil},
			{"unknown method", "/plain.Service/Do", op, nil},
			{"unknown method", "grpc.testing.TestService/UnaryCall", op, nil},
			{"unknown method", "/grpc.testing.TestService", op, nil},
			{"operation must not be nil", unary, nil, nil},
			{"raw codec stores only []byte", unary, raw, nil},
			{"option must not be nil", unary, op, []option{{}}},
			{"WithPrincipal: argument must not be nil", unary, op, []option{{idemconnect.WithPrincipal(nil), idemconnect2.WithPrincipal(nil)}}},
			{"WithFingerprint: argument must not be nil", unary, op, []option{{idemconnect.WithFingerprint(nil), idemconnect2.WithFingerprint(nil)}}},
			{"WithFinal: argument must not be nil", unary, op, []option{{idemconnect.WithFinal(nil), idemconnect2.WithFinal(nil)}}},
			{"WithRollback: argument must not be nil", unary, op, []option{{idemconnect.WithRollback(nil), idemconnect2.WithRollback(nil)}}},
			{"WithLogger: argument must not be nil", unary, op, []option{{idemconnect.WithLogger(nil), idemconnect2.WithLogger(nil)}}},
		} {
			_, err := v.protect(map[string]*idem.Operation{row.procedure: row.op}, nil, row.opts...)
			wantConfigError(t, err, row.says)
		}
		_, err := v.protect(nil, nil)
		wantConfigError(t, err, "no methods")
	})
}
