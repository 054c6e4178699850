package connect_test

import (
	"context"
	"net/http"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemconnect"
)

// callingWithKey returns a handler that passes its request on to another server.
func callingWithKey(send invoker, key string) handler {
	return func(ctx context.Context, _ http.Header, request proto.Message) (proto.Message, error) {
		return send(ctx, unary, withKey(key), request).passOn()
	}
}

func TestReuseOfANestedKeyIsNotReportedToTheClient(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		inner, outer := serve(t, v, operation(t, idem.AtLeastOnce)), serve(t, v, operation(t, idem.AtLeastOnce))
		outer.handle = callingWithKey(inner.client(withInterceptor), "charge-1")
		if a := outer.call("order-1", "500"); a.body != "paid" {
			t.Errorf("got %+v, want the body \"paid\"", a)
		}
		outer.call("order-2", "900").wantProblem(t, codes.Internal, idemconnect.Misconfigured, false)
	})
}

func TestHandlerCanGiveTheErrorOfANestedCallAnotherCode(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		inner, outer := serve(t, v, operation(t, idem.AtLeastOnce)), serve(t, v, operation(t, idem.AtLeastOnce))
		outer.handle = func(ctx context.Context, _ http.Header, request proto.Message) (proto.Message, error) {
			refused := inner.client(withInterceptor)(ctx, unary, withKey("é"), request)
			return nil, v.newError(codes.NotFound, "no card", refused.err)
		}
		for _, replayed := range []bool{false, true} {
			if a := outer.call("k", "500"); a.status.Code() != codes.NotFound || a.replayed != replayed || inner.runs.Load() != 0 {
				t.Errorf("got %+v, want the code NotFound, and a replay: %v", a, replayed)
			}
		}
	})
}

func TestClientLearnsThatANestedCallIsInProgress(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		inner, outer := serve(t, v, operation(t, idem.AtLeastOnce)), serve(t, v, operation(t, idem.AtLeastOnce))
		inner.handle = func(context.Context, http.Header, proto.Message) (proto.Message, error) {
			for key, send := range map[string]invoker{"plain client": inner.client(nil), "client with the interceptor": inner.client(withInterceptor)} {
				outer.handle = callingWithKey(send, "charge-1")
				a := outer.call(key, "500")
				a.wantProblem(t, codes.Aborted, idemconnect.InProgress, true)
				if a.status.Message() != "an operation that this call depends on is in progress" {
					t.Errorf("%s: got %v, want the message that another operation is in progress", key, a.err)
				}
			}
			return response("charged"), nil
		}
		if a := inner.call("charge-1", "500"); a.body != "charged" {
			t.Errorf("got %+v, want the body \"charged\"", a)
		}
	})
}
