package rpc_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/outage"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// keyRules are rules about keys: when a call is refused, and which calls have the same key.
var keyRules = map[string]rule{
	"a call in progress is not run again": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g))
		entered, leave := make(chan struct{}), make(chan struct{})
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			close(entered)
			<-leave
			return response("done"), nil
		}
		over := make(chan answer)
		go func() { over <- s.callIn(context.Background(), s.client.UnaryCall, "k", "500") }()
		<-entered
		reason := idemgrpc.InProgress
		if g == idem.AtMostOnce {
			reason = idemgrpc.OutcomePending
		}
		s.call("k", "500").wantProblem(t, codes.Aborted, reason, true)
		s.call("k", "900").wantProblem(t, codes.FailedPrecondition, idemgrpc.KeyReused, false)
		close(leave)
		if a := <-over; a.body != "done" {
			t.Errorf("got %+v, want the body \"done\"", a)
		}
		s.call("k", "900").wantProblem(t, codes.FailedPrecondition, idemgrpc.KeyReused, false)
		if a := s.call("k", "500"); a.body != "done" || !a.replayed {
			t.Errorf("got %+v, want the body \"done\" and a replay", a)
		}
	},
	"a missing or invalid key is refused": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g))
		s.call("", "500").wantProblem(t, codes.InvalidArgument, idemgrpc.KeyMissing, false)
		s.call("a", "500", idemgrpc.KeyEntry, "a").wantProblem(t, codes.InvalidArgument, idemgrpc.KeyInvalid, false)
		for _, key := range []string{" ", "   ", strings.Repeat("k", 256)} {
			s.call(key, "500").wantProblem(t, codes.InvalidArgument, idemgrpc.KeyInvalid, false)
		}
		if s.runs.Load() != 0 {
			t.Errorf("got %d runs, want 0", s.runs.Load())
		}
	},
	"an answer over the limit is not stored": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g, idem.WithMaxResultSize(1000)))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return response(strings.Repeat("x", 5000)), nil
		}
		if first := s.call("k", "500"); len(first.body) != 5000 {
			t.Errorf("got %d bytes, %+v, want 5000 bytes", len(first.body), first.status)
		}
		s.call("k", "500").wantProblem(t, codes.AlreadyExists, idemgrpc.ResponseOmitted, false)
		if s.runs.Load() != 1 {
			t.Errorf("got %d runs, want 1", s.runs.Load())
		}
	},
	"an expired outcome is not run again": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g, idem.WithRetention(5*time.Millisecond), idem.WithTombstone(time.Hour)))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("done"), nil }
		a := s.call("k", "500")
		for a.status.Code() == codes.OK { // repeat the call until the outcome has expired
			a = s.call("k", "500")
		}
		a.wantProblem(t, codes.AlreadyExists, idemgrpc.KeyExpired, false)
		if s.runs.Load() != 1 {
			t.Errorf("got %d runs, want 1", s.runs.Load())
		}
	},
	"the handler continues if the client disconnects, and a retry gets its answer": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		var caller context.Context // the context of the first call
		s := p.serve(t, operation(t, d, g, idem.WithWait(time.Minute)), withPrincipal(func(ctx context.Context) (string, error) {
			if caller == nil {
				caller = ctx //nolint:fatcontext // it is set once
			}
			return "ann", nil
		}))
		ctx, cancel := context.WithCancel(t.Context())
		s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			cancel()
			if <-caller.Done(); ctx.Err() != nil && g != idem.ExactlyOnce {
				t.Error("the handler is cancelled:", ctx.Err())
			}
			if err := grpc.SetHeader(ctx, metadata.Pairs("receipt", "7")); err != nil && p == nativeGRPC {
				t.Error("the handler cannot set a header:", err)
			}
			return response("done"), nil
		}
		s.callIn(ctx, s.client.UnaryCall, "k", "500")
		if a := s.call("k", "500"); a.body != "done" || !a.replayed {
			t.Errorf("got %+v, want the body \"done\" and a replay", a)
		}
	},
	"a retry after a panic runs at once": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			if s.runs.Load() == 1 {
				panic("bug")
			}
			return response("done"), nil
		}
		if a := s.call("k", "500"); a.status.Message() != "recovered bug" {
			t.Errorf("the panic did not reach the outer interceptor: %+v", a)
		}
		a := s.call("k", "500")
		if g == idem.AtMostOnce {
			a.wantProblem(t, codes.FailedPrecondition, idemgrpc.OutcomeUnknown, false)
		} else if a.body != "done" {
			t.Errorf("the retry did not run at once: %+v", a)
		}
	},
	"a key belongs to one method and one principal": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g), withPrincipal(tenant))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return response(s.runs.Load()), nil
		}
		for range 2 {
			n := 0
			for _, m := range []method{s.client.UnaryCall, s.client.CacheableUnaryCall} {
				for _, tenant := range []string{"a", "b"} {
					n++
					if a := s.callIn(t.Context(), m, "k", "500", "tenant", tenant); a.body != strconv.Itoa(n) {
						t.Errorf("got %+v, want the response of run %d", a, n)
					}
				}
			}
		}
		s.call("k", "500").wantProblem(t, codes.PermissionDenied, idemgrpc.Forbidden, false)
		s.call("k", "500", "tenant", "outage").wantProblem(t, codes.Unavailable, idemgrpc.StoreUnavailable, true)
		s.call("k", "500", "tenant", "timeout").wantProblem(t, codes.Unavailable, idemgrpc.StoreUnavailable, true)
		s.call("k", "500", "tenant", "unmarked").wantProblem(t, codes.PermissionDenied, idemgrpc.Forbidden, false)
		if a := s.call("k", "500", "tenant", "stranger"); a.status.Code() != codes.Unauthenticated {
			t.Errorf("got %+v, want the code Unauthenticated", a.status)
		}
	},
	"a method without an operation runs each time": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g))
		for want := range 3 {
			_, err := s.client.EmptyCall(metadata.AppendToOutgoingContext(t.Context(), idemgrpc.KeyEntry, "k"), &pb.Empty{})
			if testenv.Must(t, err); s.runs.Load() != int64(want+1) {
				t.Errorf("got %d runs, want %d", s.runs.Load(), want+1)
			}
		}
	},
	"the handler does not run while the store is down": func(t *testing.T, d driver.Driver, _ idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, outage.Down{Driver: d}, idem.AtLeastOnce))
		s.call("k", "500").wantProblem(t, codes.Unavailable, idemgrpc.StoreUnavailable, true)
		if s.runs.Load() != 0 {
			t.Errorf("got %d runs, want 0", s.runs.Load())
		}
	},
	"the handler does not run again if its answer cannot be read": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		op := operation(t, d, g, idem.WithTypeName[storedResponse]("github.com/idem-go/idem/transports/internal/rpc.Response"))
		for key, r := range map[string]storedResponse{
			"unknown type": {Type: "payments.v9.Receipt"}, "bad message": {Type: "grpc.testing.SimpleResponse", Message: []byte{255}},
			"bad status": {Status: []byte{255}}, "nothing": {},
		} {
			_, err := idem.Execute(t.Context(), key, func(context.Context) (storedResponse, error) { return r, nil },
				idem.On(op), idem.WithScope(unary))
			testenv.Must(t, err)
			s := p.serve(t, op)
			s.call(key, "500").wantProblem(t, codes.Internal, idemgrpc.ResponseUnreadable, false)
			if s.runs.Load() != 0 {
				t.Errorf("got %d runs, want 0", s.runs.Load())
			}
		}
	},
	"an optional key lets calls without a key run": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g), withOptionalKey())
		s.handle = func(ctx context.Context, _ *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			if got, want := ctx.Value(driver.TransactionKey{}) != nil, g == idem.ExactlyOnce; got != want {
				t.Errorf("has a transaction: got %v, want %v", got, want)
			}
			return response("done"), nil
		}
		for range 2 {
			s.call("", "500")
		}
		if s.call("a", "500", idemgrpc.KeyEntry, "b"); s.runs.Load() != 2 {
			t.Errorf("got %d runs, want 2", s.runs.Load())
		}
	},
	"methods with the same scope share answers": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		s := p.serve(t, operation(t, d, g), withScope("charges", unary, cacheable))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			return response(s.runs.Load()), nil
		}
		if a := s.call("k", "500"); a.body != "1" || a.replayed {
			t.Errorf("%v: got %+v, want the body \"1\" and no replay", g, a)
		}
		if a := s.callIn(t.Context(), s.client.CacheableUnaryCall, "k", "500"); a.body != "1" || !a.replayed {
			t.Errorf("%v: got %+v, want the body \"1\" and a replay", g, a)
		}
		s.callIn(t.Context(), s.client.CacheableUnaryCall, "k", "900").wantProblem(t, codes.FailedPrecondition, idemgrpc.KeyReused, false)
	},
	"a renamed method keeps its keys": func(t *testing.T, d driver.Driver, g idem.Guarantee, p protocol) {
		t.Helper()
		op := operation(t, d, g)
		before, after := p.serve(t, op), p.serve(t, op, withScope(unary, cacheable))
		before.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("before"), nil }
		before.call("k", "500")
		if a := after.callIn(t.Context(), after.client.CacheableUnaryCall, "k", "500"); a.body != "before" || !a.replayed || after.runs.Load() != 0 {
			t.Errorf("got %+v, want the body \"before\", a replay and no runs", a)
		}
	},
}

// storedResponse has the stored form of an answer.
type storedResponse struct {
	Type    string
	Message []byte
	Status  []byte
}
