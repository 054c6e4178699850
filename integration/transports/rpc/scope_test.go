package rpc_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// TestSharedKeyCannotBeUsedForAnotherMessageType calls methods whose requests are all encoded as an
// empty message.
func TestSharedKeyCannotBeUsedForAnotherMessageType(t *testing.T) {
	t.Parallel()
	const (
		empty = pb.TestService_EmptyCall_FullMethodName  // takes Empty and returns Empty
		start = pb.ReconnectService_Start_FullMethodName // takes ReconnectParams and returns Empty
		stop  = pb.ReconnectService_Stop_FullMethodName  // takes Empty and returns ReconnectInfo
	)
	nothing := func(context.Context, proto.Message) ([]byte, error) { return nil, nil }
	for name, opts := range map[string][]idemgrpc.Option{"default": nil, "no fingerprint": {idemgrpc.WithFingerprint(nothing)}} {
		op := operation(t, stores.Memory(t), idem.AtLeastOnce)
		s := serveMethods(t, map[string]*idem.Operation{empty: op, start: op, stop: op}, nil, append(opts, idemgrpc.WithScope("all", empty, start, stop))...)
		ctx := metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "k")
		for range 2 {
			_, err := s.client.EmptyCall(ctx, &pb.Empty{})
			testenv.Must(t, err)
		}
		other := pb.NewReconnectServiceClient(s.conn)
		_, request := other.Start(ctx, &pb.ReconnectParams{})
		_, response := other.Stop(ctx, &pb.Empty{})
		for _, err := range []error{request, response} {
			answer{status: status.Convert(err)}.wantProblem(t, codes.FailedPrecondition, idemgrpc.KeyReused, false)
		}
		if s.runs.Load() != 1 {
			t.Errorf("%s: got %d runs, want 1", name, s.runs.Load())
		}
	}
}

func TestInvalidScopeIsRefused(t *testing.T) {
	t.Parallel()
	one, two := operation(t, stores.Memory(t), idem.AtLeastOnce), operation(t, stores.Memory(t), idem.AtLeastOnce)
	for says, opts := range map[string][]idemgrpc.Option{
		`WithScope(" "): name must not be blank`:               {idemgrpc.WithScope(" ", unary)},
		`WithScope("charges"): no methods given`:               {idemgrpc.WithScope("charges")},
		"/grpc.testing.TestService/EmptyCall is not protected": {idemgrpc.WithScope("charges", pb.TestService_EmptyCall_FullMethodName)},
		`is already in scope "charges"`:                        {idemgrpc.WithScope("charges", unary), idemgrpc.WithScope("refunds", unary)},
		"methods that share a scope must use the same one":     {idemgrpc.WithScope("charges", unary, cacheable)},
		`WithScope("` + unary + `"): `:                         {idemgrpc.WithScope(unary, cacheable)},
	} {
		_, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: one, cacheable: two}, append(opts, idemgrpc.WithoutPrincipal())...)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}
