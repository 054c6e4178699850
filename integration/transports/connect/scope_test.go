package connect_test

import (
	"context"
	"net/http"
	"testing"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestSharedKeyCannotBeUsedForAnotherMessageType(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		s := serve(t, v, operation(t, idem.AtLeastOnce), withScope("all", empty, start))
		s.handle = func(context.Context, http.Header, proto.Message) (proto.Message, error) { return &pb.Empty{}, nil }
		testenv.Must(t, s.client(nil)(t.Context(), empty, withKey("k"), &pb.Empty{}).err)
		s.client(nil)(t.Context(), start, withKey("k"), &pb.ReconnectParams{}).wantProblem(t, codes.FailedPrecondition, idemconnect.KeyReused, false)
		if s.runs.Load() != 1 {
			t.Errorf("the handlers ran %d times, want once", s.runs.Load())
		}
	})
}

func TestInvalidScopeIsRefused(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		for says, scope := range map[string]option{
			`WithScope(""): name must not be blank`: withScope("", unary),
			other + " is not protected":             withScope("charges", other),
		} {
			_, err := v.protect(map[string]*idem.Operation{unary: operation(t, idem.AtLeastOnce)}, nil, scope, withoutPrincipal)
			wantConfigError(t, err, says)
		}
	})
}
