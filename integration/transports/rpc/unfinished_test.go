package rpc_test

import (
	"context"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestStatusOfADeclinedStepIsNotStoredWhileTheRefundIsUnfinished(t *testing.T) {
	t.Parallel()
	const method = pb.TestService_UnaryCall_FullMethodName
	saga := rules.NewRefundSaga(t, status.Error(codes.FailedPrecondition, "declined"))
	intercept, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{method: saga.Operation}, idemgrpc.WithoutPrincipal())
	testenv.Must(t, err)

	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs("idempotency-key", "k"))
	saga.Check(t, func() {
		_, _ = intercept(ctx, &pb.SimpleRequest{}, &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
			return nil, saga.Run(ctx)
		})
	})
}
