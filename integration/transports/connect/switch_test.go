package connect_test

import (
	"context"
	"net/http"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemconnect2"
)

func TestServiceCanSwitchVersionsInARollingDeployment(t *testing.T) {
	t.Parallel()
	ann := option{
		idemconnect.WithPrincipal(func(context.Context, connect.AnyRequest) (string, error) { return "ann", nil }),
		idemconnect2.WithPrincipal(func(context.Context, proto.Message) (string, error) { return "ann", nil }),
	}
	for _, order := range [][2]version{{version1{}, version2{}}, {version2{}, version1{}}} {
		store := stores.Memory(t)
		first := serve(t, order[0], stores.Operation(t, "payments", store, idem.AtMostOnce), ann)
		second := serve(t, order[1], stores.Operation(t, "payments", store, idem.AtMostOnce), ann)

		for key, handle := range map[string]handler{
			"paid":     answering("receipt 1", nil),
			"declined": answering("", order[0].newError(codes.FailedPrecondition, "no funds", nil)),
		} {
			first.handle = handle
			want := first.call(key, "500")
			if got := second.call(key, "500"); got.body != want.body || !proto.Equal(got.status.Proto(), want.status.Proto()) || !got.replayed {
				t.Errorf("%T: got %+v, want a replay of %+v", order[1], got, want)
			}
			second.call(key, "900").wantProblem(t, codes.FailedPrecondition, idemconnect.KeyReused, false)
		}

		first.handle = func(context.Context, http.Header, proto.Message) (proto.Message, error) {
			second.call("crashed", "500").wantProblem(t, codes.Aborted, idemconnect.OutcomePending, true)
			panic("crash")
		}
		first.call("crashed", "500")
		second.call("crashed", "500").wantProblem(t, codes.FailedPrecondition, idemconnect.OutcomeUnknown, false)
		if second.runs.Load() != 0 {
			t.Errorf("%T ran the handler %d times, want none", order[1], second.runs.Load())
		}
	}
}
