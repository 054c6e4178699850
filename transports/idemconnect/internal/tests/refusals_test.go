package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"connectrpc.com/connect"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestInterceptorThatHasNotDecidedAboutItsPrincipalIsRefused(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	methods := map[string]*idem.Operation{
		unary: stores.Operation(t, "refunds", store, idem.AtLeastOnce),
		other: operation(t, store, idem.AtLeastOnce),
	}
	if _, err := idemconnect.Interceptor(methods); !errors.Is(err, idem.ErrConfig) ||
		!strings.Contains(err.Error(), "idemconnect.WithPrincipal") || !strings.Contains(err.Error(), "idemconnect.WithoutPrincipal") {
		t.Errorf("got %v, want ErrConfig that names both options", err)
	}
	_, err := idemconnect.Interceptor(methods, idemconnect.WithoutPrincipal())
	testenv.Must(t, err)
}

func TestRequestWithARandomKeyIsRefused(t *testing.T) {
	t.Parallel()
	bank := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	bank.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		return response("charged"), nil
	}
	charge := bank.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor()))
	payments := operation(t, stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(quiet))
	pay := func(purpose string) error {
		return idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			return testenv.ErrorOf(charge(idem.ContextWithPurpose(ctx, purpose), connect.NewRequest(&pb.SimpleRequest{})))
		}, idem.On(payments))
	}

	if err := pay(""); !errors.Is(err, idem.ErrConfig) || bank.runs.Load() != 0 {
		t.Errorf("got %v after %d charges, want ErrConfig and none", err, bank.runs.Load())
	}
	if err := pay("charge"); err != nil || bank.runs.Load() != 1 {
		t.Errorf("the corrected program: got %v after %d charges, want one", err, bank.runs.Load())
	}
}
