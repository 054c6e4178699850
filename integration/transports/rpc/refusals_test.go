package rpc_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestGRPCInterceptorThatHasNotDecidedAboutItsPrincipalIsRefused(t *testing.T) {
	t.Parallel()
	methods := map[string]*idem.Operation{
		pb.TestService_UnaryCall_FullMethodName: stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce),
	}
	_, err := idemgrpc.UnaryServerInterceptor(methods)
	for _, want := range []string{"idemgrpc.WithPrincipal", "idemgrpc.WithoutPrincipal", "#if-the-deployment-adds-a-principal"} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrConfig with %q", err, want)
		}
	}
	_, err = idemgrpc.UnaryServerInterceptor(methods, idemgrpc.WithoutPrincipal())
	testenv.Must(t, err)
}

func TestGRPCCallWithARandomKeyIsRefused(t *testing.T) {
	t.Parallel()
	sent := 0
	send := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
		sent++
		return nil
	}
	payments := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	pay := func(purpose string) error {
		return idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			return idemgrpc.UnaryClientInterceptor()(idem.ContextWithPurpose(ctx, purpose), pb.TestService_UnaryCall_FullMethodName, nil, nil, nil, send)
		}, idem.On(payments))
	}

	if err := pay(""); !errors.Is(err, idem.ErrConfig) || sent != 0 {
		t.Errorf("got %v after %d calls, want ErrConfig and none", err, sent)
	}
	if err := pay("charge"); err != nil || sent != 1 {
		t.Errorf("the corrected program: got %v after %d calls, want one", err, sent)
	}
}
