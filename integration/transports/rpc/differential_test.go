package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	connect2 "connectrpc.com/connect/v2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemgrpc"
)

// unaryHandler is a handler for either protocol. It sets a trailer by calling setTrailer.
type unaryHandler func(ctx context.Context, r *pb.SimpleRequest, setTrailer func(string)) (*pb.SimpleResponse, error)

// ordinaryHandler is a handler that works without idem. It reports what it sees in its response.
type ordinaryHandler struct {
	serve     unaryHandler
	conflicts bool // under ExactlyOnce, its first transaction conflicts

	// The handler behaves differently behind idem where differs returns true, for the reason in
	// exception.
	differs   func(p protocol, g idem.Guarantee, hasKey bool) bool
	exception string
}

var ordinaryHandlers = map[string]ordinaryHandler{
	"changes its request": {
		conflicts: true,
		serve: func(_ context.Context, r *pb.SimpleRequest, _ func(string)) (*pb.SimpleResponse, error) {
			r.ResponseSize += 3
			r.Payload.Body[0]++
			r.Payload.Body = append(r.Payload.Body, '!')
			r.FillUsername = !r.GetFillUsername()
			return response(fmt.Sprint(r.GetResponseSize(), string(r.GetPayload().GetBody()), r.GetFillUsername())), nil
		},
	},
	"returns a nil message": {
		serve: func(context.Context, *pb.SimpleRequest, func(string)) (*pb.SimpleResponse, error) {
			return nil, nil //nolint:nilnil // the case under test
		},
	},
	"returns an empty message": {
		serve: func(context.Context, *pb.SimpleRequest, func(string)) (*pb.SimpleResponse, error) {
			return &pb.SimpleResponse{}, nil
		},
	},
	"sets a trailer": {serve: setCost},
	"sets a trailer and conflicts": {
		conflicts: true, serve: setCost,
		differs:   func(p protocol, g idem.Guarantee, _ bool) bool { return p == nativeGRPC && g == idem.ExactlyOnce },
		exception: "a rerun doesn't undo grpc.SetTrailer",
	},
	"relies on its client's deadline": {
		serve: func(ctx context.Context, _ *pb.SimpleRequest, _ func(string)) (*pb.SimpleResponse, error) {
			_, hasDeadline := ctx.Deadline()
			return response(hasDeadline), nil
		},
		differs:   func(_ protocol, g idem.Guarantee, hasKey bool) bool { return hasKey && g != idem.ExactlyOnce },
		exception: "the handler keeps running if the client disconnects or its deadline passes",
	},
}

func setCost(_ context.Context, _ *pb.SimpleRequest, setTrailer func(string)) (*pb.SimpleResponse, error) {
	setTrailer("3")
	return response("paid"), nil
}

func TestOrdinaryHandlerBehavesAsWithoutIdem(t *testing.T) {
	t.Parallel()
	for name, h := range ordinaryHandlers {
		for _, p := range []protocol{nativeGRPC, "connect-json", "connect-grpc", "connect2-json", "connect2-grpc"} {
			t.Run(name+"/"+string(p), func(t *testing.T) {
				t.Parallel()
				without := p.observe(t, nil, h.serve, "")
				for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
					for _, key := range []string{"", "k"} {
						store := &conflictingStore{Driver: allstores.Open(t, testenv.SQLite), conflicts: h.conflicts}
						with := p.observe(t, operation(t, store, g), h.serve, key)
						if isException := h.differs != nil && h.differs(p, g, key != ""); (with != without) != isException {
							t.Errorf("%v with the key %q: got %s, and without idem %s; does the exception %q apply? %v",
								g, key, with, without, h.exception, isException)
						}
					}
				}
			})
		}
	}
}

func TestConnectSendsNoTrailerOfARunThatFailedToCommit(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{"connect-json", "connect2-json", "connect2-grpc"} {
		op := operation(t, uncommittingStore{allstores.Open(t, testenv.SQLite)}, idem.ExactlyOnce)
		if got, want := p.observe(t, op, setCost, "k"), "internal, cost []"; got != want {
			t.Errorf("%s: got %s, want %s", p, got, want)
		}
	}
}

func TestNilResponseIsReplayedWithoutRunningTheHandlerAgain(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{nativeGRPC, "connect-json", "connect2-json"} {
		op, runs := operation(t, stores.Memory(t), idem.AtLeastOnce), 0
		refund := func(context.Context, *pb.SimpleRequest, func(string)) (*pb.SimpleResponse, error) {
			runs++
			return nil, nil //nolint:nilnil // the case under test
		}
		want := p.observe(t, op, refund, "k")
		if got := p.observe(t, op, refund, "k"); got != want || runs != 1 {
			t.Errorf("%s: the duplicate received %s after %d runs, want %s after one", p, got, runs, want)
		}
	}
}

// This test needs the race detector to fail.
func TestRerunDoesNotWriteToARequestThatAnotherGoroutineReads(t *testing.T) {
	t.Parallel()
	store := &conflictingStore{Driver: allstores.Open(t, testenv.SQLite), conflicts: true}
	var audits sync.WaitGroup
	sizes := make(chan int32, 2)
	nativeGRPC.observe(t, operation(t, store, idem.ExactlyOnce), func(_ context.Context, r *pb.SimpleRequest, _ func(string)) (*pb.SimpleResponse, error) {
		audits.Go(func() { sizes <- r.GetResponseSize() })
		return response("paid"), nil
	}, "k")
	audits.Wait()
	if first, second := <-sizes, <-sizes; first != 100 || second != 100 {
		t.Errorf("the audit log read %d and %d, want 100 twice", first, second)
	}
}

// conflictingStore rolls back its first transaction with a conflict if conflicts is set.
type conflictingStore struct {
	driver.Driver

	conflicts bool
}

func (s *conflictingStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return s.Driver.(driver.Transactor).Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		outcome, err := fn(ctx, claim)
		if s.conflicts {
			s.conflicts = false
			err = driver.ErrConflict
		}
		return outcome, err
	})
}

// uncommittingStore rolls back each transaction after its function returns.
type uncommittingStore struct{ driver.Driver }

func (s uncommittingStore) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return s.Driver.(driver.Transactor).Transact(ctx, p, func(ctx context.Context, claim driver.ClaimResult) (driver.CompleteParams, error) {
		outcome, _ := fn(ctx, claim)
		return outcome, errors.New("the disk is full")
	})
}

// observe makes one call, and describes what the client receives. If op is nil, the server doesn't
// use idem.
func (p protocol) observe(t *testing.T, op *idem.Operation, serve unaryHandler, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	sent := request("500")
	sent.ResponseSize = 100
	if p == nativeGRPC {
		return observeGRPC(ctx, t, op, serve, key, sent)
	}
	return p.observeConnect(ctx, t, op, serve, key, sent)
}

func observeGRPC(ctx context.Context, t *testing.T, op *idem.Operation, serve unaryHandler, key string, sent *pb.SimpleRequest) string {
	t.Helper()
	var options []grpc.ServerOption
	if op != nil {
		protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{unary: op},
			idemgrpc.WithoutPrincipal(), idemgrpc.WithOptionalKey(), idemgrpc.WithLogger(quiet))
		testenv.Must(t, err)
		options = append(options, grpc.UnaryInterceptor(protect))
	}
	server := grpc.NewServer(options...)
	pb.RegisterTestServiceServer(server, &service{handle: func(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
		return serve(ctx, r, func(cost string) { _ = grpc.SetTrailer(ctx, metadata.Pairs("cost", cost)) })
	}})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	go func() { _ = server.Serve(listener) }()
	defer server.GracefulStop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testenv.Must(t, err)
	defer conn.Close()

	if key != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, idemgrpc.KeyEntry, key)
	}
	var trailer metadata.MD
	res, err := pb.NewTestServiceClient(conn).UnaryCall(ctx, sent, grpc.Trailer(&trailer))
	return fmt.Sprintf("%v %q, cost %v", status.Code(err), res.GetPayload().GetBody(), trailer["cost"])
}

func (p protocol) observeConnect(ctx context.Context, t *testing.T, op *idem.Operation, serve unaryHandler, key string, sent *pb.SimpleRequest) string {
	t.Helper()
	var options []connect.HandlerOption
	if op != nil {
		protect, err := idemconnect.Interceptor(map[string]*idem.Operation{unary: op},
			idemconnect.WithoutPrincipal(), idemconnect.WithOptionalKey(), idemconnect.WithLogger(quiet))
		testenv.Must(t, err)
		options = append(options, connect.WithInterceptors(protect))
	}
	handle := func(ctx context.Context, r *connect.Request[pb.SimpleRequest]) (*connect.Response[pb.SimpleResponse], error) {
		var costs []string
		message, err := serve(ctx, r.Msg, func(cost string) { costs = append(costs, cost) })
		res := connect.NewResponse(message)
		res.Trailer()["Cost"] = costs
		return res, err
	}
	var handler http.Handler = connect.NewUnaryHandler(unary, handle, options...)
	if p.isConnect2() {
		handler = ordinaryConnect2(t, op, serve)
	}
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = true
	server.StartTLS()
	defer server.Close()

	req := connect.NewRequest(sent)
	if key != "" {
		req.Header().Set(idemconnect.KeyHeader, key)
	}
	res, err := connect.NewClient[pb.SimpleRequest, pb.SimpleResponse](server.Client(), server.URL+unary, connectProtocols[p]...).CallUnary(ctx, req)
	if e, ok := errors.AsType[*connect.Error](err); ok {
		return fmt.Sprintf("%v, cost %v", e.Code(), e.Meta().Values("Cost"))
	}
	testenv.Must(t, err)
	return fmt.Sprintf("OK %q, cost %v", res.Msg.GetPayload().GetBody(), res.Trailer().Values("Cost"))
}

func ordinaryConnect2(t *testing.T, op *idem.Operation, serve unaryHandler) http.Handler {
	t.Helper()
	var procedures map[string]*idem.Operation
	if op != nil {
		procedures = map[string]*idem.Operation{unary: op}
	}
	return protectConnect2(t, procedures, []sharedOption{withOptionalKey()},
		connect2Method(unary, &pb.SimpleRequest{}, func(ctx context.Context, r *pb.SimpleRequest) (*pb.SimpleResponse, error) {
			call, _ := connect2.CallInfoForServerContext(ctx)
			return serve(ctx, r, func(cost string) { call.ResponseTrailer().Add("Cost", cost) })
		}))
}
