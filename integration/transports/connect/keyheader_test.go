package connect_test

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestNameOfTheKeyHeaderCanBeChanged(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		for _, protocol := range protocols {
			s := serve(t, v, operation(t, idem.AtLeastOnce), withKeyHeader("payment-key"))
			s.protocol = protocol
			s.handle = func(_ context.Context, header http.Header, _ proto.Message) (proto.Message, error) {
				return response(strings.Join(header.Values("Payment-Key"), " ")), nil
			}
			s.call("pay-42", "500").wantProblem(t, codes.InvalidArgument, idemconnect.KeyMissing, false) // the key is in the default header

			send := s.client(interceptingAll(idemconnect.WithKeyHeader("payment-key")))
			first, second := send(t.Context(), unary, nil, request("500")), send(t.Context(), unary, nil, request("500"))
			if len(first.body) < 20 || len(second.body) < 20 || first.body == second.body {
				t.Errorf("%s: two calls have the keys %q and %q, want different keys", protocol, first.body, second.body)
			}
			for _, replayed := range []bool{false, true} {
				if a := send(t.Context(), unary, http.Header{"Payment-Key": {"pay-42"}}, request("500")); a.body != "pay-42" || a.replayed != replayed {
					t.Errorf("%s: the client replaced the key of the caller: %+v", protocol, a)
				}
			}
		}
	})
}

func TestInvalidNameOfTheKeyHeaderIsRefused(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, v version) {
		t.Helper()
		op := operation(t, idem.AtLeastOnce)
		s := serve(t, v, op)
		for name, says := range map[string]string{
			" ": "must not be blank", ":path": "may contain only letters", "Payment-Key-Bin": "for binary values",
			"Grpc-Key": "reserved by the protocol", "Connect-Timeout-Ms": "reserved by the protocol", "Content-Type": "reserved by the protocol",
		} {
			_, err := v.protect(map[string]*idem.Operation{unary: op}, nil, withKeyHeader(name))
			wantConfigError(t, err, says, "WithKeyHeader")
			_, err = v.client(s.server, s.protocol, interceptingAll(idemconnect.WithKeyHeader(name)))
			wantConfigError(t, err, says, "WithKeyHeader")
		}
	})
}
