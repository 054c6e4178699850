package rpc_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestRefusalThatSkipsAStepIsUnknownUnderARerunWindow(t *testing.T) {
	t.Parallel()
	for _, p := range append(slices.Collect(maps.Keys(connectProtocols)), nativeGRPC) {
		t.Run(string(p), func(t *testing.T) {
			t.Parallel()
			s := p.serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(time.Hour)))
			s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
				timedOut := func(context.Context) (string, error) { return "", status.Error(codes.Unavailable, "no reply") }
				return nil, testenv.ErrorOf(idem.Step(ctx, "create", timedOut))
			}
			s.call("k", "500")

			s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
				return nil, status.Error(codes.InvalidArgument, "over quota")
			}
			for range 2 {
				s.call("k", "500").wantProblem(t, codes.FailedPrecondition, idemgrpc.OutcomeUnknown, false)
			}
		})
	}
}
