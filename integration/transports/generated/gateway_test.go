package generated_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/integration/transports/generated/internal/api"
	"github.com/idem-go/idem/integration/transports/generated/internal/pb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

var quiet = slog.New(slog.DiscardHandler)

// charge is the handler in the form of a gRPC method.
func (b *bank) charge(ctx context.Context, req *structpb.Struct) (*structpb.Struct, error) {
	switch result, err := b.pay(ctx, api.Payment{Amount: int(req.GetFields()["amount"].GetNumberValue())}); {
	case err != nil:
		return nil, err
	case result != http.StatusCreated:
		return nil, status.Error(codes.FailedPrecondition, "the card was declined")
	}
	return req, nil
}

func authenticateCall(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	customer, err := verifyToken(ctx, strings.Join(metadata.ValueFromIncomingContext(ctx, "authorization"), ""))
	if err != nil {
		return nil, status.Error(codes.Unauthenticated, err.Error())
	}
	return handle(context.WithValue(ctx, customerKey{}, customer), req)
}

// serveGRPC starts a server that protects Charge with op, and returns its address.
func serveGRPC(t *testing.T, op *idem.Operation, service pb.PaymentsServer, opts ...idemgrpc.Option) string {
	t.Helper()
	desc := pb.ServiceDesc(service)
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{pb.Charge: op},
		append(opts, idemgrpc.WithServices(desc), idemgrpc.WithPrincipal(customerIn), idemgrpc.WithLogger(quiet))...)
	testenv.Must(t, err)
	server := grpc.NewServer(grpc.ChainUnaryInterceptor(authenticateCall, protect))
	server.RegisterService(desc, nil)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	go func() { _ = server.Serve(listener) }() // returns when the server is stopped
	t.Cleanup(server.Stop)
	return listener.Addr().String()
}

// forward connects a gateway to a server.
func forward(t *testing.T, gateway *runtime.ServeMux, address string, opts ...grpc.DialOption) http.Handler {
	t.Helper()
	conn, err := grpc.NewClient(address, append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, conn.Close()) })
	testenv.Must(t, pb.RegisterPaymentsHandler(t.Context(), gateway, conn))
	return gateway
}

// gatewayWithDefaultErrors forwards the key, but lacks the guide's error handler.
func gatewayWithDefaultErrors() *runtime.ServeMux {
	return runtime.NewServeMux(runtime.WithIncomingHeaderMatcher(func(name string) (string, bool) {
		return idemgrpc.KeyEntry, name == "Idempotency-Key"
	}))
}

func operationInMemory(t *testing.T, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	op, err := idem.New("payments", stores.Memory(t), g, append(opts, idem.WithLogger(quiet))...)
	testenv.Must(t, err)
	return op
}

func TestDefaultGatewayDropsTheKey(t *testing.T) {
	t.Parallel()
	b, payment := newBank(t, enlisted), request{amount: affordable}
	server := serveGRPC(t, b.payments, b.charge)
	if got := payment.send(forward(t, runtime.NewServeMux(), server)); !strings.Contains(got.body, "KEY_MISSING") {
		t.Errorf("got %+v, want KEY_MISSING", got)
	}

	inProcess := runtime.NewServeMux()
	testenv.Must(t, pb.RegisterPaymentsHandlerServer(t.Context(), inProcess, b.charge))
	var payments int64
	for _, gateway := range []http.Handler{
		forward(t, runtime.NewServeMux(), server, grpc.WithUnaryInterceptor(idemgrpc.UnaryClientInterceptor())),
		forward(t, runtime.NewServeMux(), serveGRPC(t, b.payments, b.charge, idemgrpc.WithOptionalKey())),
		inProcess,
	} {
		payment.send(gateway)
		payment.send(gateway)
		payments += 2
		b.want(t, payments, payments)
	}
}

func TestGatewayAsksADuplicateOfARunningCallToRetry(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		running, finish := make(chan struct{}), make(chan struct{})
		server := serveGRPC(t, operationInMemory(t, g), func(_ context.Context, req *structpb.Struct) (*structpb.Struct, error) {
			close(running)
			<-finish
			return req, nil
		})
		gateway, payment := forward(t, newGateway(), server), request{amount: affordable}
		first := make(chan response)
		go func() { first <- payment.send(gateway) }()
		<-running

		if got := payment.send(gateway); got.status != http.StatusConflict || got.retryAfter != "1" {
			t.Errorf("%v: got %+v, want a 409 with Retry-After", g, got)
		}
		if got := payment.send(forward(t, gatewayWithDefaultErrors(), server)); got.status != http.StatusConflict || got.retryAfter != "" {
			t.Errorf("%v: with the default error handler, got %+v, want a 409 without Retry-After", g, got)
		}
		close(finish)
		if got := <-first; !got.succeeded() {
			t.Errorf("%v: the first call received %+v", g, got)
		}
	}
}

func TestGatewayDoesNotPresentAnUnknownOutcomeAsADecline(t *testing.T) {
	t.Parallel()
	server := serveGRPC(t, operationInMemory(t, idem.AtMostOnce), func(context.Context, *structpb.Struct) (*structpb.Struct, error) {
		return nil, idem.Transient(errors.New("the provider timed out"))
	})
	gateway, payment := forward(t, newGateway(), server), request{amount: affordable}
	if got := payment.send(gateway); got.status != http.StatusInternalServerError {
		t.Errorf("the first call received %+v, want a 500", got)
	}

	for want, gateway := range map[int]http.Handler{
		http.StatusInternalServerError: gateway,
		http.StatusBadRequest:          forward(t, gatewayWithDefaultErrors(), server),
	} {
		if got := payment.send(gateway); got.status != want || !strings.Contains(got.body, "OUTCOME_UNKNOWN") {
			t.Errorf("got %+v, want OUTCOME_UNKNOWN with the status %d", got, want)
		}
	}
}

type declinedError struct{ Reason string }

func (e *declinedError) Error() string { return e.Reason }

func (e *declinedError) GRPCStatus() *status.Status {
	return status.New(codes.FailedPrecondition, e.Reason)
}

// The guide to gRPC describes both results.
func TestExecuteReplaysAStatusCodeOnlyInARegisteredError(t *testing.T) {
	t.Parallel()
	op := operationInMemory(t, idem.AtLeastOnce, idem.Replayable[*declinedError]("declined"))
	for want, failure := range map[codes.Code]error{
		codes.Unknown:            idem.Permanent(status.Error(codes.FailedPrecondition, "declined")),
		codes.FailedPrecondition: &declinedError{Reason: "declined"},
	} {
		call := func() error {
			return idem.Do(t.Context(), want.String(), func(context.Context) error { return failure }, idem.On(op))
		}
		first, replay := call(), call()
		if status.Code(first) != codes.FailedPrecondition || status.Code(replay) != want || !errors.As(replay, new(*idem.ReplayedError)) {
			t.Errorf("got %v and then %v, want FailedPrecondition and then a replay with %v", first, replay, want)
		}
	}
}
