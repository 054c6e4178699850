package tests_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
)

// TestSharedKeyCannotBeUsedForAnotherMessageType calls procedures whose requests are all encoded as
// an empty message.
func TestSharedKeyCannotBeUsedForAnotherMessageType(t *testing.T) {
	t.Parallel()
	const empty, start = pb.TestService_EmptyCall_FullMethodName, pb.ReconnectService_Start_FullMethodName
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	protect, err := idemconnect.Interceptor(map[string]*idem.Operation{empty: op, start: op},
		idemconnect.WithScope("all", empty, start), idemconnect.WithoutPrincipal())
	testenv.Must(t, err)
	mux := http.NewServeMux()
	mux.Handle(empty, connect.NewUnaryHandlerSimple(empty, func(context.Context, *pb.Empty) (*pb.Empty, error) {
		return &pb.Empty{}, nil
	}, connect.WithInterceptors(protect)))
	mux.Handle(start, connect.NewUnaryHandlerSimple(start, func(context.Context, *pb.ReconnectParams) (*pb.Empty, error) {
		t.Error("the handler ran")
		return &pb.Empty{}, nil
	}, connect.WithInterceptors(protect)))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)

	first, second := connect.NewRequest(&pb.Empty{}), connect.NewRequest(&pb.ReconnectParams{})
	first.Header().Set(idemconnect.KeyHeader, "k")
	second.Header().Set(idemconnect.KeyHeader, "k")
	_, err = connect.NewClient[pb.Empty, pb.Empty](server.Client(), server.URL+empty).CallUnary(t.Context(), first)
	testenv.Must(t, err)
	_, err = connect.NewClient[pb.ReconnectParams, pb.Empty](server.Client(), server.URL+start).CallUnary(t.Context(), second)
	e, _ := errors.AsType[*connect.Error](err)
	answer{err: e}.wantProblem(t, connect.CodeFailedPrecondition, idemconnect.KeyReused, false)
}

func TestInvalidScopeIsRefused(t *testing.T) {
	t.Parallel()
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	for says, option := range map[string]idemconnect.Option{
		`WithScope(""): name must not be blank`: idemconnect.WithScope("", unary),
		other + " is not protected":             idemconnect.WithScope("charges", other),
	} {
		_, err := idemconnect.Interceptor(map[string]*idem.Operation{unary: op}, option, idemconnect.WithoutPrincipal())
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}
