package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"connectrpc.com/connect"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestNameOfTheKeyHeaderCanBeChanged(t *testing.T) {
	t.Parallel()
	header := idemconnect.WithKeyHeader("payment-key")
	for protocol := range protocols {
		s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), protocol, header)
		s.handle = func(_ context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
			return response(strings.Join(r.Header().Values("Payment-Key"), " ")), nil
		}
		s.call("pay-42", "500").wantProblem(t, connect.CodeInvalidArgument, idemconnect.KeyMissing, false) // the key is in the default header
		with := s.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor(header)))
		first, second := s.callTo(t.Context(), with, "500"), s.callTo(t.Context(), with, "500")
		if len(first.body) < 20 || len(second.body) < 20 || first.body == second.body {
			t.Errorf("%s: two calls have the keys %q and %q, want different keys", protocol, first.body, second.body)
		}
		for _, replayed := range []bool{false, true} {
			if a := s.callTo(t.Context(), with, "500", "Payment-Key", "pay-42"); a.body != "pay-42" || a.replayed != replayed {
				t.Errorf("%s: the client replaced the key of the caller: %+v", protocol, a)
			}
		}
	}
}

func TestRequestThatIsSentAgainKeepsItsKey(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	s.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		return response("paid"), nil
	}
	send, req := s.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor())), connect.NewRequest(request("500"))
	for range 2 {
		if _, err := send(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	if s.runs.Load() != 1 {
		t.Errorf("the handler ran %d times, want once", s.runs.Load())
	}
}

func TestInvalidNameOfTheKeyHeaderIsRefused(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect", idemconnect.WithOptionalKey())
	for name, says := range map[string]string{
		" ": "must not be blank", ":path": "may contain only letters", "Payment-Key-Bin": "for binary values",
		"Grpc-Key": "reserved by the protocol", "Connect-Timeout-Ms": "reserved by the protocol", "Content-Type": "reserved by the protocol",
	} {
		option := idemconnect.WithKeyHeader(name)
		_, server := idemconnect.Interceptor(map[string]*idem.Operation{unary: operation(t, stores.Memory(t), idem.AtLeastOnce)}, option)
		_, client := s.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor(option)))(t.Context(), connect.NewRequest(request("500")))
		for _, err := range []error{server, client} {
			if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), "WithKeyHeader") {
				t.Errorf("%q: %v does not say %q", name, err, says)
			}
		}
	}
	if s.runs.Load() != 0 {
		t.Errorf("%d calls were sent, want none", s.runs.Load())
	}
}
