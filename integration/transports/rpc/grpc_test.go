package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// serveCheck serves a method that begins with the function first, and returns a function that calls
// the method with a fixed key. The interceptors in chain run before idem's.
func serveCheck(t *testing.T, protected bool, first func(context.Context) error, chain ...grpc.UnaryServerInterceptor) func(...grpc.CallOption) error {
	t.Helper()
	if protected {
		op := stores.Operation(t, "checks", stores.Memory(t), idem.AtLeastOnce)
		protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{healthpb.Health_Check_FullMethodName: op}, idemgrpc.WithoutPrincipal())
		testenv.Must(t, err)
		chain = append(chain, protect)
	}
	chain = append(chain, func(ctx context.Context, _ any, _ *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
		return &healthpb.HealthCheckResponse{}, first(ctx)
	})
	s := grpc.NewServer(grpc.ChainUnaryInterceptor(chain...))
	healthpb.RegisterHealthServer(s, health.NewServer())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)

	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return func(opts ...grpc.CallOption) error {
		_, err := healthpb.NewHealthClient(conn).Check(metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "k"), &healthpb.HealthCheckRequest{}, opts...)
		return err
	}
}

func TestGRPCHandlerAnswersAsWithoutTheInterceptor(t *testing.T) {
	t.Parallel()
	for name, handle := range map[string]func(context.Context) error{
		"compressor": func(ctx context.Context) error { return grpc.SetSendCompressor(ctx, gzip.Name) },
		"not UTF-8":  func(context.Context) error { return status.Error(codes.NotFound, "gr\xfc\xdfe") },
	} {
		want := serveCheck(t, false, handle)()
		protected := serveCheck(t, true, handle)
		for try := range 2 {
			if got := protected(); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s, try %d: got %v, want %v", name, try, got, want)
			}
		}
	}
}

func TestStatusThatIsMarkedAsTransientIsNotStored(t *testing.T) {
	t.Parallel()
	var failed atomic.Bool
	check := serveCheck(t, true, func(context.Context) error {
		if failed.Swap(true) {
			return nil
		}
		return idem.Transient(status.Error(codes.NotFound, "not yet"))
	})
	for _, want := range []codes.Code{codes.NotFound, codes.OK} {
		if got := status.Code(check()); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestHandlerThatOutlastsAnOuterTimeoutStillSendsItsMetadata(t *testing.T) {
	t.Parallel()
	var expire context.CancelFunc
	timeout := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		ctx, expire = context.WithCancel(ctx)
		return handle(ctx, req)
	}
	check := serveCheck(t, true, func(ctx context.Context) error {
		expire()
		return errors.Join(
			grpc.SetHeader(ctx, metadata.Pairs("payment", "7")),
			grpc.SendHeader(ctx, metadata.Pairs("region", "eu")),
			grpc.SetTrailer(ctx, metadata.Pairs("cost", "3")))
	}, timeout)

	var header, trailer metadata.MD
	testenv.Must(t, check(grpc.Header(&header), grpc.Trailer(&trailer)))
	if got, want := fmt.Sprint(header["payment"], header["region"], trailer["cost"]), "[7] [eu] [3]"; got != want {
		t.Errorf("got the metadata %s, want %s", got, want)
	}
}
