package rpc_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestNameOfTheKeyEntryCanBeChanged(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), idemgrpc.WithKeyEntry("Payment-Key"))
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return response(s.runs.Load()), nil
	}
	for _, replayed := range []bool{false, true} {
		if a := s.call("", "500", "payment-key", "pay-42"); a.body != "1" || a.replayed != replayed {
			t.Errorf("%+v, want a replay: %v", a, replayed)
		}
	}
	a := s.call("pay-42", "500") // the key is in the default entry
	a.wantProblem(t, codes.InvalidArgument, idemgrpc.KeyMissing, false)
	if !strings.Contains(a.status.Message(), "Payment-Key") {
		t.Errorf("got %v, want an error with the name of the entry", a.status)
	}
}

func TestClientUsesTheConfiguredKeyEntry(t *testing.T) {
	t.Parallel()
	entry := idemgrpc.WithKeyEntry("payment-key")
	dial := []grpc.DialOption{grpc.WithUnaryInterceptor(idemgrpc.UnaryClientInterceptor(entry))}
	s := serveTo(t, operation(t, stores.Memory(t), idem.AtLeastOnce), dial, entry)
	s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		md, _ := metadata.FromIncomingContext(ctx)
		return response(strings.Join(md.Get("payment-key"), " ")), nil
	}
	first, second := s.call("", "500"), s.call("", "500")
	if len(first.body) < 20 || len(second.body) < 20 || first.body == second.body {
		t.Errorf("two calls have the keys %q and %q, want different keys", first.body, second.body)
	}
	for _, replayed := range []bool{false, true} {
		if a := s.call("", "500", "payment-key", "pay-42"); a.body != "pay-42" || a.replayed != replayed {
			t.Errorf("the client replaced the key of the caller: %+v", a)
		}
	}
}

func TestInvalidNameOfTheKeyEntryIsRefused(t *testing.T) {
	t.Parallel()
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	for name, says := range map[string]string{
		"": "must not be blank", " ": "must not be blank", ":path": "contain only letters", "payment key": "contain only letters", "clé": "contain only letters",
		"payment-key-bin": "for binary values", "Payment-Key-BIN": "for binary values", "grpc-key": "reserved by", "GRPC-Key": "reserved by",
		"content-type": "reserved by", "te": "reserved by", "User-Agent": "reserved by",
	} {
		option := idemgrpc.WithKeyEntry(name)
		_, server := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: op}, option)
		invoke := func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error {
			t.Errorf("%q: the call was sent", name)
			return nil
		}
		client := idemgrpc.UnaryClientInterceptor(option)(t.Context(), unary, nil, nil, nil, invoke)
		for _, err := range []error{server, client} {
			if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), `use a name such as "payment-key"`) {
				t.Errorf("%q: %v does not say %q", name, err, says)
			}
		}
	}
	if err := idemgrpc.UnaryClientInterceptor(nil)(t.Context(), unary, nil, nil, nil, nil); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
}
