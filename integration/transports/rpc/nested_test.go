package rpc_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
)

// TestRequestWhoseNestedCallIsInProgressCanBeRetried has an HTTP handler that makes a gRPC call
// whose key is in progress. Under AtLeastOnce the key of the request is released, under ExactlyOnce
// its transaction is rolled back, and under AtMostOnce the outcome of the request is unknown.
func TestRequestWhoseNestedCallIsInProgressCanBeRetried(t *testing.T) {
	t.Parallel()
	for _, st := range allstores.Usual {
		for _, g := range allstores.Guarantees(st) {
			t.Run(string(st)+"/"+g.String(), func(t *testing.T) {
				t.Parallel()
				store := allstores.Open(t, st)
				inner := serveTo(t, operation(t, stores.Memory(t), idem.AtLeastOnce), dialOptions())
				entered, leave := make(chan struct{}), make(chan struct{})
				inner.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
					close(entered)
					<-leave
					return response("charged"), nil
				}
				ctx := metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "charge-1")
				over := make(chan error, 1)
				go func() { _, err := inner.client.UnaryCall(ctx, request("500")); over <- err }()
				<-entered

				order := orders(t, store, g, inner.client)
				first := order("order-1")
				if first.status != http.StatusConflict || first.header.Get("Retry-After") == "" {
					t.Errorf("got %+v, want the status 409 with Retry-After", first)
				}
				close(leave)
				testenv.Must(t, <-over)
				again := order("order-1")
				if g == idem.AtMostOnce {
					if again.status != http.StatusConflict || !strings.Contains(again.body, "outcome_unknown") {
						t.Errorf("got %+v, want the status Conflict and a text with \"outcome_unknown\"", again)
					}
				} else if again.status != http.StatusOK || again.body != "charged" {
					t.Errorf("got %+v, want the status OK and the body \"charged\"", again)
				}
				if inner.runs.Load() != 1 {
					t.Errorf("got %d runs, want 1", inner.runs.Load())
				}
			})
		}
	}
}

type reply struct {
	status int
	header http.Header
	body   string
}

// orders starts an HTTP server whose handler charges with a gRPC call. It returns a function that
// sends an order.
func orders(t *testing.T, d driver.Driver, g idem.Guarantee, charge pb.TestServiceClient) func(key string) reply {
	t.Helper()
	protect, err := idemhttp.New(operation(t, d, g), idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	server := httptest.NewServer(protect(idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		res, err := charge.UnaryCall(metadata.AppendToOutgoingContext(r.Context(), idemgrpc.KeyEntry, "charge-1"), request("500"))
		if err != nil {
			return err
		}
		_, err = w.Write(res.GetPayload().GetBody())
		return err
	})))
	t.Cleanup(server.Close)
	return func(key string) reply {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, strings.NewReader("{}"))
		testenv.Must(t, err)
		r.Header.Set("Idempotency-Key", key)
		res, err := server.Client().Do(r)
		testenv.Must(t, err)
		defer func() { _ = res.Body.Close() }()
		body, err := io.ReadAll(res.Body)
		testenv.Must(t, err)
		return reply{res.StatusCode, res.Header, string(body)}
	}
}

func TestReuseOfANestedKeyIsNotReportedToTheClient(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	inner := serveTo(t, operation(t, store, idem.AtLeastOnce), dialOptions())
	inner.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("charged"), nil }
	outer := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce))
	outer.handle = func(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return inner.client.UnaryCall(metadata.NewOutgoingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, "charge-1")), r)
	}
	if a := outer.call("order-1", "500"); a.body != "charged" {
		t.Errorf("got %+v, want the body \"charged\"", a)
	}
	outer.call("order-2", "900").wantProblem(t, codes.Internal, idemgrpc.Misconfigured, false)
}

func TestClientLearnsThatANestedCallIsInProgress(t *testing.T) {
	t.Parallel()
	inner := serveTo(t, operation(t, stores.Memory(t), idem.AtLeastOnce), dialOptions())
	entered, leave := make(chan struct{}), make(chan struct{})
	inner.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		close(entered)
		<-leave
		return response("charged"), nil
	}
	over := make(chan answer, 1)
	go func() { over <- inner.callIn(context.Background(), inner.client.UnaryCall, "charge-1", "500") }()
	<-entered
	plain, err := grpc.NewClient(inner.conn.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = plain.Close() })

	outer := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce))
	charge := func(client pb.TestServiceClient) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := client.UnaryCall(metadata.NewOutgoingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, "charge-1")), request("500"))
			return err
		}
	}
	unknown := &idem.Error{Reason: idem.ErrOutcomeUnknown, Key: "charge-1", Final: true}
	for key, row := range map[string]struct {
		nested func(context.Context) error
		code   codes.Code
		reason idemgrpc.Reason
		text   string
	}{
		"client with the interceptor": {charge(inner.client), codes.Aborted, idemgrpc.InProgress, "an operation that this call depends on is in progress"},
		"plain client":                {charge(pb.NewTestServiceClient(plain)), codes.Aborted, idemgrpc.InProgress, "an operation that this call depends on is in progress"},
		"Execute": {
			func(context.Context) error { return unknown },
			codes.FailedPrecondition, idemgrpc.OutcomeUnknown, "an operation that this call depends on has an unknown outcome",
		},
	} {
		outer.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return nil, row.nested(ctx)
		}
		for range 2 { // the client's key was released, so the retry runs the handler
			a := outer.call(key, "500")
			a.wantProblem(t, row.code, row.reason, row.code == codes.Aborted)
			info, _ := a.status.Details()[0].(*errdetails.ErrorInfo)
			if a.status.Message() != row.text || info.GetMetadata()["nested"] != "true" || strings.Contains(a.status.String(), "charge-1") {
				t.Errorf("%s: got %v, want the message %q without the key of the nested call", key, a.status, row.text)
			}
		}
	}
	if outer.runs.Load() != 6 {
		t.Errorf("got %d runs, want 6", outer.runs.Load())
	}
	close(leave)
	if a := <-over; a.body != "charged" {
		t.Errorf("got %+v, want the body \"charged\"", a)
	}
}
