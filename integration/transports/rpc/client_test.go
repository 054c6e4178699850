package rpc_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// retries is a service config that makes gRPC itself repeat failed calls.
const retries = `{"methodConfig": [{"name": [{}], "waitForReady": true, "retryPolicy": {"maxAttempts": 5, "initialBackoff": "0.02s",
	"maxBackoff": "1s", "backoffMultiplier": 2, "retryableStatusCodes": ["UNAVAILABLE"]}}]}`

func dialOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDefaultServiceConfig(retries), grpc.WithChainUnaryInterceptor(idemgrpc.UnaryClientInterceptor()),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{ // reconnect quickly after the server was restarted
			Backoff: backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.5, MaxDelay: time.Second}, MinConnectTimeout: time.Minute,
		}),
	}
}

func TestRetriesByGRPCHaveTheSameKey(t *testing.T) {
	t.Parallel()
	var keys, attempts []string
	flaky := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		keys = append(keys, md.Get(idemgrpc.KeyEntry)...)
		if attempts = append(attempts, md.Get("grpc-previous-rpc-attempts")...); len(keys)%3 != 0 {
			return nil, status.Error(codes.Unavailable, "try again")
		}
		return h(ctx, req)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(flaky))
	pb.RegisterTestServiceServer(server, &service{})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	over := make(chan error, 1)
	go func() { over <- server.Serve(l) }()
	t.Cleanup(func() { server.Stop(); testenv.Must(t, <-over) })
	conn, err := grpc.NewClient(l.Addr().String(), dialOptions()...)
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	client := pb.NewTestServiceClient(conn)
	for _, ctx := range []context.Context{t.Context(), t.Context(), metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "mine")} {
		_, err = client.EmptyCall(ctx, &pb.Empty{})
		testenv.Must(t, err)
	}
	if len(keys) != 9 || len(attempts) != 6 {
		t.Fatalf("got the keys %q and the numbers of earlier attempts %q, want 9 and 6 of them", keys, attempts)
	}
	for i := range keys {
		if keys[i] != keys[i-i%3] || len(keys[i]) < 4 {
			t.Errorf("call %d has the keys %q, want the same key in each of its attempts", i/3+1, keys)
		}
	}
	if keys[0] == keys[3] || keys[6] != "mine" {
		t.Errorf("got the keys %q, want a new key for the second call and \"mine\" for the third one", keys)
	}
}

func TestClientFindsTheReasonInTheError(t *testing.T) {
	t.Parallel()
	held := operation(t, stores.Memory(t), idem.AtLeastOnce)
	s := serveTo(t, held, dialOptions())
	entered, leave := make(chan struct{}), make(chan struct{})
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		close(entered)
		<-leave
		return nil, status.Error(codes.NotFound, "the handler's own")
	}
	ctx := metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "k")
	over := make(chan error, 1)
	go func() { _, err := s.client.UnaryCall(ctx, request("500")); over <- err }()
	<-entered
	var e *idem.Error
	_, err := s.client.UnaryCall(ctx, request("500"))
	if !errors.Is(err, idem.ErrInProgress) || status.Code(err) != codes.Aborted || !errors.As(err, &e) ||
		e.RetryAfter <= 0 || e.RetryAfter > idem.DefaultLeaseTTL || !e.Retryable() {
		t.Errorf("got %v with %+v, want idem.ErrInProgress with the code Aborted and a time to retry", err, e)
	}
	if _, err = s.client.UnaryCall(ctx, request("900")); !errors.Is(err, idem.ErrMismatch) || status.Code(err) != codes.FailedPrecondition {
		t.Errorf("got %v, want idem.ErrMismatch and the code FailedPrecondition", err)
	}
	close(leave)
	if err := <-over; status.Code(err) != codes.NotFound || errors.As(err, &e) {
		t.Errorf("got %v, want the handler's own status NotFound", err)
	}
	bad := metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, " ")
	if _, err = s.client.UnaryCall(bad, request("500")); !errors.Is(err, idem.ErrInvalidKey) {
		t.Errorf("got %v, want idem.ErrInvalidKey", err)
	}
	broken := serveTo(t, operation(t, outage.Down{Driver: stores.Memory(t)}, idem.AtLeastOnce), dialOptions()[1:2])
	if _, err = broken.client.UnaryCall(ctx, request("500")); !errors.Is(err, idem.ErrStore) || status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, want idem.ErrStore and the code Unavailable", err)
	}
}

// TestNestedCallInProgressReleasesTheOuterKey makes a nested gRPC call while another call with the
// same inner key is running.
func TestNestedCallInProgressReleasesTheOuterKey(t *testing.T) {
	t.Parallel()
	inner := serveTo(t, operation(t, stores.Memory(t), idem.AtLeastOnce), dialOptions())
	entered, leave := make(chan struct{}), make(chan struct{})
	inner.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		if inner.runs.Load() == 1 {
			close(entered)
			<-leave
		}
		return response("inner"), nil
	}
	ctx := metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "k")
	over := make(chan error, 1)
	go func() { _, err := inner.client.UnaryCall(ctx, request("500")); over <- err }()
	<-entered

	outer := operation(t, stores.Memory(t), idem.AtLeastOnce)
	call := func(context.Context) (string, error) {
		res, err := inner.client.UnaryCall(ctx, request("500"))
		return string(res.GetPayload().GetBody()), err
	}
	if _, err := idem.Execute(t.Context(), "outer", call, idem.On(outer)); !errors.Is(err, idem.ErrInProgress) {
		t.Errorf("got %v, want idem.ErrInProgress", err)
	}
	if rec, ok, err := outer.Inspect(t.Context(), "outer"); err != nil || ok && rec.State != driver.StateReleased {
		t.Errorf("the record of the outer call is %+v, %v, want it released", rec, err)
	}
	close(leave)
	testenv.Must(t, <-over)
	if got, err := idem.Execute(t.Context(), "outer", call, idem.On(outer), idem.WithWait(time.Minute)); got != "inner" || err != nil {
		t.Errorf("got %v, %v, want \"inner\" and no error", got, err)
	}
	if inner.runs.Load() != 1 {
		t.Errorf("got %d runs, want 1", inner.runs.Load())
	}
}
