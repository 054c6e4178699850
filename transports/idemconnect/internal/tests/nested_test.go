package tests_test

import (
	"context"
	"testing"

	"connectrpc.com/connect"
	pb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
)

func TestReuseOfANestedKeyIsNotReportedToTheClient(t *testing.T) {
	t.Parallel()
	inner := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	inner.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		return response("charged"), nil
	}
	charge := inner.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor()))
	outer := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	outer.handle = func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		nested := connect.NewRequest(r.Msg)
		nested.Header().Set(idemconnect.KeyHeader, "charge-1")
		return charge(ctx, nested)
	}
	if a := outer.call("order-1", "500"); a.body != "charged" {
		t.Errorf("got %+v, want the body \"charged\"", a)
	}
	outer.call("order-2", "900").wantProblem(t, connect.CodeInternal, idemconnect.Misconfigured, false)
}

func TestHandlerCanGiveTheErrorOfANestedCallAnotherCode(t *testing.T) {
	t.Parallel()
	inner := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	charge := inner.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor()))
	outer := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	outer.handle = func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		nested := connect.NewRequest(r.Msg)
		nested.Header().Set(idemconnect.KeyHeader, " ") // the inner server refuses it
		_, err := charge(ctx, nested)
		return nil, connect.NewError(connect.CodeNotFound, err)
	}
	for _, replayed := range []bool{false, true} {
		if a := outer.call("k", "500"); a.code() != connect.CodeNotFound || a.replayed != replayed {
			t.Errorf("got %+v, want the code NotFound, and a replay: %v", a, replayed)
		}
	}
}

func TestClientLearnsThatANestedCallIsInProgress(t *testing.T) {
	t.Parallel()
	inner := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	entered, leave := make(chan struct{}), make(chan struct{})
	inner.handle = func(context.Context, *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		close(entered)
		<-leave
		return response("charged"), nil
	}
	over := make(chan answer, 1)
	go func() {
		over <- inner.callTo(context.Background(), inner.to(unary), "500", idemconnect.KeyHeader, "charge-1")
	}()
	<-entered
	outer := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), "connect")
	for key, charge := range map[string]call{
		"plain client":                inner.to(unary),
		"client with the interceptor": inner.to(unary, connect.WithInterceptors(idemconnect.ClientInterceptor())),
	} {
		outer.handle = func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
			nested := connect.NewRequest(r.Msg)
			nested.Header().Set(idemconnect.KeyHeader, "charge-1")
			return charge(ctx, nested)
		}
		a := outer.call(key, "500")
		a.wantProblem(t, connect.CodeAborted, idemconnect.InProgress, true)
		if a.err == nil || a.err.Message() != "an operation that this call depends on is in progress" {
			t.Errorf("%s: got %v, want the message that another operation is in progress", key, a.err)
		}
	}
	close(leave)
	if a := <-over; a.body != "charged" {
		t.Errorf("got %+v, want the body \"charged\"", a)
	}
}
