package rpc_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// recoverer is an outer interceptor that turns a panic into an error.
func recoverer(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (res any, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = status.Errorf(codes.Internal, "recovered %v", p)
		}
	}()
	return h(ctx, req)
}

func isInternal(c codes.Code) bool { return c == codes.Internal }

func tenant(ctx context.Context) (string, error) {
	md, _ := metadata.FromIncomingContext(ctx)
	switch got := md.Get("tenant"); {
	case len(got) == 0:
		return "", nil
	case got[0] == "stranger":
		return "", status.Error(codes.Unauthenticated, "who are you?")
	case got[0] == "outage":
		return "", idem.Transient(fmt.Errorf("secret: %w", context.DeadlineExceeded))
	case got[0] == "timeout":
		return "", fmt.Errorf("secret: %w", context.DeadlineExceeded)
	case got[0] == "unmarked":
		return "", fmt.Errorf("secret: %w", io.ErrUnexpectedEOF)
	default:
		return got[0], nil
	}
}

func TestRequestThatIsNotAMessageDoesNotRun(t *testing.T) {
	t.Parallel()
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: operation(t, stores.Memory(t), idem.AtLeastOnce)},
		idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(quiet))
	testenv.Must(t, err)
	ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(idemgrpc.KeyEntry, "k"))
	info := &grpc.UnaryServerInfo{FullMethod: unary}
	_, err = protect(ctx, 5, info, func(context.Context, any) (any, error) { t.Error("the handler ran"); return request(""), nil })
	if status.Code(err) != codes.Internal {
		t.Errorf("got %v, want the code Internal", err)
	}
	for range 2 { // INTERNAL is not stored
		_, err = protect(ctx, request(""), info, func(context.Context, any) (any, error) { return 5, nil })
		if status.Code(err) != codes.Internal || !strings.Contains(err.Error(), "int; must be a protobuf message") {
			t.Errorf("got %v, want the code Internal, because the response is not a message", err)
		}
	}
}

func TestOutcomeIsUnknownAfterATransientCodeUnderPolicyHold(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce, idem.WithFailurePolicy(idem.PolicyHold)))
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return nil, status.Error(codes.Unavailable, "x")
	}
	s.call("k", "500")
	s.call("k", "500").wantProblem(t, codes.FailedPrecondition, idemgrpc.OutcomeUnknown, false)
}

func TestAnswerOfARunThatWasRolledBackIsNotSent(t *testing.T) {
	t.Parallel()
	sqlite := allstores.Open(t, testenv.SQLite)
	other := serve(t, operation(t, sqlite, idem.ExactlyOnce))
	other.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return response("the other's"), nil
	}
	s := serve(t, operation(t, outage.Conflicting(sqlite, func() { other.call("k", "500") }), idem.ExactlyOnce))
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return response("rolled back"), nil
	}
	if a := s.call("k", "500"); a.body != "the other's" || !a.replayed || s.runs.Load() != 1 {
		t.Errorf("got %+v, %d runs, want the body \"the other's\", a replay and 1 run", a, s.runs.Load())
	}
}

func TestCallThatWasUnauthenticatedRunsAgain(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce))
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return nil, status.Error(codes.Unauthenticated, "the token expired")
	}
	s.call("k", "500")
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("paid"), nil }
	if a := s.call("k", "500"); a.body != "paid" {
		t.Errorf("got %+v, want the second run's response", a)
	}
}
