package entrypoints_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/overload"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// grpcWithoutNetwork calls the interceptor directly, because a socket would stop the simulated
// clock.
func grpcWithoutNetwork(must func(error), op *idem.Operation, fn work) func(context.Context) error {
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{procedure: op},
		idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(loggerOf(op)))
	must(err)
	return func(ctx context.Context) error {
		ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, key))
		return testenv.ErrorOf(protect(ctx, &pb.SimpleRequest{}, &grpc.UnaryServerInfo{FullMethod: procedure},
			func(ctx context.Context, _ any) (any, error) { return grpcService{fn: fn}.UnaryCall(ctx, nil) }))
	}
}

// handlerAsClient sends a client's requests straight to a handler.
type handlerAsClient struct{ http.Handler }

func (h handlerAsClient) Do(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func connectWithoutNetwork(must func(error), op *idem.Operation, fn work) func(context.Context) error {
	protect, err := idemconnect.Interceptor(map[string]*idem.Operation{procedure: op},
		idemconnect.WithoutPrincipal(), idemconnect.WithLogger(loggerOf(op)))
	must(err)
	handler := connect.NewUnaryHandlerSimple(procedure, grpcService{fn: fn}.UnaryCall, connect.WithInterceptors(protect))
	return func(ctx context.Context) error {
		request := connect.NewRequest(&pb.SimpleRequest{})
		request.Header().Set(idemconnect.KeyHeader, key)
		client := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](handlerAsClient{handler}, "http://127.0.0.1"+procedure)
		return testenv.ErrorOf(client.CallUnary(ctx, request))
	}
}

func TestRefusedDeliveryIsRetriedWithItsKeyAndRunsOnce(t *testing.T) {
	t.Parallel()
	unavailable := receipt{"503 store_unavailable, Retry-After", resends}
	type transport struct {
		send sender
		want receipt // most consumers hold their message until the store has room, so the broker sees only the acknowledgment
	}
	transports := map[string]transport{
		"webhook":             {sendWebhook(plain), unavailable},
		"gRPC":                {sendRPC(grpcWithoutNetwork), receipt{"Unavailable STORE_UNAVAILABLE", resends}},
		"Connect":             {sendRPC(connectWithoutNetwork), receipt{"Unavailable STORE_UNAVAILABLE", resends}},
		"MCP":                 {sendToolCall, receipt{"store_unavailable", resends}},
		"queue handler":       {sendMessage, acknowledged},
		"queue batch":         {sendBatch, acknowledged},
		"queue processor":     {sendToProcessor, acknowledged},
		"Asynq":               {sendAsynqTask, acknowledged},
		"River":               {sendRiverJob, redelivered},
		"Watermill":           {sendWatermillMessage, acknowledged},
		"event":               {sendEvent, receipt{"error", resends}},
		"Lambda function URL": {sendRequest(overFunctionURL), unavailable},
		"Lambda SQS":          {sendSQSMessage, receipt{"deleted", stops}},
		"Lambda invocation":   {sendInvocation, receipt{"error", resends}},
	}
	for name, r := range routes {
		if name != "HTTP server" { // it's net/http's route behind a socket
			transports[name] = transport{sendRequest(overRoute(r)), unavailable}
		}
	}

	for name, transport := range transports {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var log testenv.Log
				op := stores.Operation(t, "orders", overload.NewStore(t), idem.AtLeastOnce,
					idem.WithLoadShedding(100*time.Millisecond), idem.WithLogger(log.Logger()))
				runs := 0
				book := func(context.Context) error { runs++; return nil }

				waitForJam := overload.Jam(t, op)
				got := transport.send(t, op, book)
				if got != transport.want {
					t.Errorf("got %v, want %v", got, transport.want)
				}
				// The operation's warning stands for all refusals, because there can be thousands
				// each second.
				log.WantLines(t, 1, "refusing calls")
				log.WantLines(t, 1)

				waitForJam()
				if got.next == resends {
					got = transport.send(t, op, book)
				}
				if got.next != stops || runs != 1 {
					t.Errorf("in the end, got %v after %d runs, want a success after one", got, runs)
				}
			})
		})
	}
}
