package generated_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/integration/transports/generated/internal/api"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemgrpc"
)

const unaryCall = testpb.TestService_UnaryCall_FullMethodName

// describedService pays through gRPC's test service, because WithKeyField needs a method from a
// proto file.
type describedService struct {
	testpb.UnimplementedTestServiceServer
	bank *bank
}

func (s describedService) UnaryCall(ctx context.Context, _ *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
	_, err := s.bank.pay(ctx, api.Payment{Amount: affordable})
	return &testpb.SimpleResponse{}, err
}

// forwardUnaryCall adds the route that grpc-gateway would generate for UnaryCall.
func forwardUnaryCall(t *testing.T, mux *runtime.ServeMux, address string, opts ...grpc.DialOption) http.Handler {
	t.Helper()
	conn, err := grpc.NewClient(address, append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, conn.Close()) })

	testenv.Must(t, mux.HandlePath(http.MethodPost, "/payments", func(w http.ResponseWriter, r *http.Request, _ map[string]string) {
		inbound, outbound := runtime.MarshalerForRequest(mux, r)
		req := new(testpb.SimpleRequest)
		ctx, err := runtime.AnnotateContext(r.Context(), mux, r, unaryCall)
		if err = errors.Join(err, inbound.NewDecoder(r.Body).Decode(req)); err != nil {
			runtime.HTTPError(r.Context(), mux, outbound, w, r, err)
			return
		}

		var md runtime.ServerMetadata
		res, err := testpb.NewTestServiceClient(conn).UnaryCall(ctx, req, grpc.Header(&md.HeaderMD))
		ctx = runtime.NewServerMetadataContext(ctx, md)
		if err != nil {
			runtime.HTTPError(ctx, mux, outbound, w, r, err)
			return
		}
		runtime.ForwardResponseMessage(ctx, mux, outbound, w, r, res)
	}))
	return mux
}

func TestKeyFieldPassesThroughAnyGateway(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, b *bank) {
		t.Helper()
		protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unaryCall: b.payments},
			idemgrpc.WithKeyField("response_status.message"), idemgrpc.WithPrincipal(customerIn))
		testenv.Must(t, err)
		server := grpc.NewServer(grpc.ChainUnaryInterceptor(authenticateCall, protect))
		testpb.RegisterTestServiceServer(server, describedService{bank: b})
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		testenv.Must(t, err)
		go func() { _ = server.Serve(listener) }() // returns when the server is stopped
		t.Cleanup(server.Stop)

		post := func(gateway http.Handler, customer, body string, want int) {
			t.Helper()
			r := httptest.NewRequest(http.MethodPost, "/payments", strings.NewReader(body))
			r.Header.Set("Authorization", "token of "+customer)
			r.Header.Set("Idempotency-Key", "in-the-header")
			w := httptest.NewRecorder()
			gateway.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s: got %d %s, want %d", body, w.Code, w.Body, want)
			}
		}
		address := listener.Addr().String()
		dropsHeader := forwardUnaryCall(t, runtime.NewServeMux(), address)
		forwardsHeader := forwardUnaryCall(t, newGateway(), address)
		addsRandomKey := forwardUnaryCall(t, runtime.NewServeMux(), address, grpc.WithUnaryInterceptor(idemgrpc.UnaryClientInterceptor()))

		for _, gateway := range []http.Handler{dropsHeader, forwardsHeader, addsRandomKey} {
			post(gateway, "alice", `{"responseStatus": {"message": "k-1"}}`, http.StatusOK)
			post(gateway, "alice", `{"response_status": {"message": "k-1"}}`, http.StatusOK)
		}
		b.want(t, 1, 1)
		post(dropsHeader, "bob", `{"responseStatus": {"message": "k-1"}}`, http.StatusOK)
		b.want(t, 2, 2)

		// A client that leaves the field empty still needs its header to be forwarded.
		post(dropsHeader, "alice", `{}`, http.StatusBadRequest)
		post(forwardsHeader, "alice", `{}`, http.StatusOK)
		post(forwardsHeader, "alice", `{}`, http.StatusOK)
		b.want(t, 3, 3)
	})
}
