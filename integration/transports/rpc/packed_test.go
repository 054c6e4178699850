package rpc_test

import (
	"context"
	"testing"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// packedMap returns a message with an Any that has the entries of a map in the given order.
func packedMap(t *testing.T, names ...string) proto.Message {
	t.Helper()
	packed, err := anypb.New(new(structpb.Struct))
	testenv.Must(t, err)
	for _, name := range names {
		entry := &structpb.Struct{Fields: map[string]*structpb.Value{name: structpb.NewBoolValue(true)}}
		packed.Value, err = proto.MarshalOptions{}.MarshalAppend(packed.GetValue(), entry)
		testenv.Must(t, err)
	}
	return &statuspb.Status{Details: []*anypb.Any{packed}}
}

func TestOrderOfAMapInsideAnAnyDoesNotMatter(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op, err := idem.New("checks", store, idem.AtLeastOnce)
	testenv.Must(t, err)
	send := func(key string, request proto.Message, opts ...idemgrpc.Option) error {
		info := &grpc.UnaryServerInfo{FullMethod: grpc_health_v1.Health_Check_FullMethodName}
		intercept, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{info.FullMethod: op}, append(opts, idemgrpc.WithoutPrincipal())...)
		testenv.Must(t, err)
		ctx := metadata.NewIncomingContext(t.Context(), metadata.Pairs(idemgrpc.KeyEntry, key))
		_, err = intercept(ctx, request, info, func(context.Context, any) (any, error) { return new(grpc_health_v1.HealthCheckResponse), nil })
		return err
	}

	testenv.Must(t, send("new", packedMap(t, "b", "a")))
	if err := send("new", packedMap(t, "a", "b")); err != nil {
		t.Errorf("another order got %v, want the stored response", err)
	}
	if err := send("new", packedMap(t, "a", "c")); err == nil {
		t.Error("another map got the stored response, want an error")
	}

	asSent := idemgrpc.WithFingerprint(func(_ context.Context, m proto.Message) ([]byte, error) { return proto.Marshal(m) })
	testenv.Must(t, send("old", packedMap(t, "b", "a"), asSent))
	if err := send("old", packedMap(t, "b", "a")); err != nil {
		t.Errorf("the retry of a request whose bytes were compared got %v, want the stored response", err)
	}
}
