package rpc_test

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestListedCallIsSettledInAnyProcess(t *testing.T) {
	t.Parallel()
	for code, outcome := range map[codes.Code]idem.Outcome{
		codes.OK: idem.Succeeded(response("paid")), codes.NotFound: idem.Failed(status.Error(codes.NotFound, "no card")),
	} {
		for _, isServer := range []bool{true, false} {
			op := operation(t, stores.Memory(t), idem.AtMostOnce)
			s := lostCall(t, op)
			var opts []idem.KeyOption
			if !isServer {
				op, opts = operation(t, op.Driver(), idem.AtMostOnce), idemgrpc.KeyOptions(unary, "")
			}

			for u, err := range op.Unknown(t.Context()) {
				testenv.Must(t, err)
				if _, err := u.Resolve(t.Context(), idem.Succeeded("not a message"), opts...); err == nil {
					t.Errorf("in the server: %t: a string was accepted as the response", isServer)
				}
				testenv.Must(t, testenv.ErrorOf(u.Resolve(t.Context(), outcome, opts...)))
			}
			if a := s.call("k", "500"); a.status.Code() != code || !a.replayed || code == codes.OK && a.body != "paid" {
				t.Errorf("in the server: %t: got %+v, want a replay of %v", isServer, a, code)
			}
		}
	}
}

func TestListedCallShowsTheCodeThatItsClientsReceive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]codec.Codec{"JSON": codec.JSON(), "MessagePack": codec.MessagePack()} {
		op := operation(t, stores.Memory(t), idem.AtMostOnce, idem.WithCodec(c))
		s := serve(t, op)
		want := []string{"CANCELLED", "DATA_LOSS", "DEADLINE_EXCEEDED", "INTERNAL", "UNAVAILABLE", "UNKNOWN"}
		for _, text := range want {
			s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
				return nil, status.Error(codes.Code(code.Code_value[text]), "sorry")
			}
			s.call(text, "500")
		}

		store := admin.New(op.Driver(), nil)
		page, err := store.List(t.Context(), admin.ListParams{Status: admin.Unknown})
		testenv.Must(t, err)
		store.AddResponses(t.Context(), page.Records)
		if len(page.Records) != len(want) || slices.ContainsFunc(page.Records, func(r admin.Record) bool { return r.Response != r.Key }) {
			t.Errorf("%s: got %+v, want the responses %q", name, page.Records, want)
		}
	}
}
