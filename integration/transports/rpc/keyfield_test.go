package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemconnect"
	"github.com/idem-go/idem/transports/idemconnect2"
	"github.com/idem-go/idem/transports/idemgrpc"
)

const (
	sendTransfer   = "/transfers.Transfers/Send"
	transferSchema = `name: "transfers.proto" package: "transfers" syntax: "proto3" dependency: "grpc/testing/messages.proto"
		message_type {
			name: "Transfer"
			field { number: 1 name: "amount" type: TYPE_INT64 }
			field { number: 2 name: "request_id" type: TYPE_STRING }
			field { number: 3 name: "optional_id" type: TYPE_STRING proto3_optional: true oneof_index: 0 }
			field { number: 4 name: "origin" type: TYPE_MESSAGE type_name: ".transfers.Origin" }
			oneof_decl { name: "_optional_id" }
		}
		message_type { name: "Origin" field { number: 1 name: "request_id" type: TYPE_STRING } }
		service {
			name: "Transfers"
			method { name: "Send" input_type: ".transfers.Transfer" output_type: ".grpc.testing.SimpleResponse" }
		}`
)

// transferType is registered during initialization, as a generated type would be.
var transferType = func() protoreflect.MessageDescriptor {
	var source descriptorpb.FileDescriptorProto
	if err := prototext.Unmarshal([]byte(transferSchema), &source); err != nil {
		panic(err)
	}
	file, err := protodesc.NewFile(&source, protoregistry.GlobalFiles)
	if err != nil {
		panic(err)
	}
	if err := protoregistry.GlobalFiles.RegisterFile(file); err != nil {
		panic(err)
	}
	return file.Messages().ByName("Transfer")
}()

func withKeyField(path string) sharedOption {
	return sharedOption{idemgrpc.WithKeyField(path), idemconnect.WithKeyField(path), idemconnect2.WithKeyField(path)}
}

// transfers is a server that numbers the transfers it makes, along with a client.
type transfers struct {
	t      *testing.T
	made   atomic.Int64
	invoke func(context.Context, *dynamicpb.Message) (*pb.SimpleResponse, error)
}

func (s *transfers) handle(context.Context, *dynamicpb.Message) (*pb.SimpleResponse, error) {
	return response(fmt.Sprint("transfer ", s.made.Add(1))), nil
}

func (p protocol) serveTransfers(t *testing.T, op *idem.Operation, opts ...sharedOption) *transfers {
	t.Helper()
	s := &transfers{t: t}
	if p == nativeGRPC {
		s.serveGRPC(op, opts)
	} else {
		s.serveConnect(op, opts, p)
	}
	return s
}

func (s *transfers) serveGRPC(op *idem.Operation, shared []sharedOption) {
	opts := []idemgrpc.Option{idemgrpc.WithoutPrincipal()}
	for _, o := range shared {
		opts = append(opts, o.grpc)
	}
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{sendTransfer: op}, opts...)
	testenv.Must(s.t, err)

	server := grpc.NewServer(grpc.UnaryInterceptor(protect))
	server.RegisterService(&grpc.ServiceDesc{ServiceName: "transfers.Transfers", Methods: []grpc.MethodDesc{{
		MethodName: "Send",
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			req := dynamicpb.NewMessage(transferType)
			if err := decode(req); err != nil {
				return nil, err
			}
			return intercept(ctx, req, &grpc.UnaryServerInfo{FullMethod: sendTransfer},
				func(ctx context.Context, _ any) (any, error) { return s.handle(ctx, req) })
		},
	}}}, nil)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(s.t, err)
	go func() { _ = server.Serve(listener) }() // returns when the server is stopped
	s.t.Cleanup(server.Stop)

	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	testenv.Must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	s.invoke = func(ctx context.Context, req *dynamicpb.Message) (*pb.SimpleResponse, error) {
		res := new(pb.SimpleResponse)
		return res, conn.Invoke(ctx, sendTransfer, req, res)
	}
}

func (s *transfers) serveConnect(op *idem.Operation, shared []sharedOption, p protocol) {
	opts := []idemconnect.Option{idemconnect.WithoutPrincipal()}
	for _, o := range shared {
		opts = append(opts, o.connect)
	}
	protect, err := idemconnect.Interceptor(map[string]*idem.Operation{sendTransfer: op}, opts...)
	testenv.Must(s.t, err)

	var handler http.Handler = connect.NewUnaryHandlerSimple(sendTransfer, s.handle, connect.WithInterceptors(protect),
		connect.WithRequestInitializer(func(_ connect.Spec, req any) error {
			*req.(*dynamicpb.Message) = *dynamicpb.NewMessage(transferType)
			return nil
		}))
	if p.isConnect2() {
		handler = protectConnect2(s.t, map[string]*idem.Operation{sendTransfer: op}, shared,
			connect2Method(sendTransfer, dynamicpb.NewMessage(transferType), s.handle))
	}
	server := httptest.NewServer(handler)
	s.t.Cleanup(server.Close)
	s.invoke = func(ctx context.Context, req *dynamicpb.Message) (*pb.SimpleResponse, error) {
		return callConnect[pb.SimpleResponse](ctx, connectClient{server: server, options: connectProtocols[p]}, sendTransfer, req, nil)
	}
}

// send sends a request that's written in protobuf's text format. It returns the response's body, or
// the error's reason and message.
func (s *transfers) send(text string, metadataKeys ...string) string {
	req := dynamicpb.NewMessage(transferType)
	if err := prototext.Unmarshal([]byte(text), req); err != nil {
		return err.Error()
	}
	res, err := s.invoke(metadata.NewOutgoingContext(s.t.Context(), metadata.MD{idemgrpc.KeyEntry: metadataKeys}), req)
	if err != nil {
		reason, _ := answer{status: status.Convert(err)}.problem()
		return reason + ": " + status.Convert(err).Message()
	}
	return string(res.GetPayload().GetBody())
}

func (s *transfers) expect(prefix, text string, metadataKeys ...string) {
	s.t.Helper()
	if got := s.send(text, metadataKeys...); !strings.HasPrefix(got, prefix) {
		s.t.Errorf("{%s} with %q in the metadata: got %q, want %q", text, metadataKeys, got, prefix)
	}
}

// keyFieldCase is one combination of a protocol, a guarantee, and a kind of field.
type keyFieldCase struct {
	protocol
	op           *idem.Operation
	path, format string
}

// request returns a request with key in its field.
func (c keyFieldCase) request(key string) string { return fmt.Sprintf(c.format, key) }

func eachKeyFieldCase(t *testing.T, test func(*testing.T, keyFieldCase)) {
	t.Helper()
	formats := map[string]string{"request_id": "request_id: %q", "optional_id": "optional_id: %q", "origin.request_id": "origin { request_id: %q }"}
	for g, store := range map[idem.Guarantee]testenv.Name{idem.AtLeastOnce: stores.InMemory, idem.AtMostOnce: stores.InMemory, idem.ExactlyOnce: testenv.SQLite} {
		for _, p := range []protocol{nativeGRPC, "connect", "connect-json", "connect2", "connect2-json"} {
			for path, format := range formats {
				t.Run(fmt.Sprintf("%v/%s/%s", g, p, path), func(t *testing.T) {
					t.Parallel()
					test(t, keyFieldCase{p, operation(t, allstores.Open(t, store), g), path, format})
				})
			}
		}
	}
}

func TestKeyFieldWinsOverTheMetadata(t *testing.T) {
	t.Parallel()
	eachKeyFieldCase(t, func(t *testing.T, c keyFieldCase) {
		t.Helper()
		s := c.serveTransfers(t, c.op, withKeyField(c.path))
		var duplicates sync.WaitGroup
		for n := range 8 {
			duplicates.Go(func() { s.send(c.request("t-1"), fmt.Sprint("m-", n)) })
		}
		duplicates.Wait()

		s.expect("transfer 1", c.request("t-1"))
		s.expect("transfer 1", c.request("t-1"), "m-1", "m-2")
		s.expect("KEY_REUSED", c.request("t-1")+" amount: 900")
		s.expect("transfer 2", c.request("t-2"), "m-1")
	})
}

func TestEmptyKeyFieldFallsBackToTheMetadata(t *testing.T) {
	t.Parallel()
	eachKeyFieldCase(t, func(t *testing.T, c keyFieldCase) {
		t.Helper()
		s := c.serveTransfers(t, c.op, withKeyField(c.path))
		for range 2 {
			s.expect("transfer 1", "amount: 500", "m-1")
			s.expect("transfer 2", c.request(""), "m-2")
		}
		s.expect("KEY_MISSING: missing idempotency key; send it in the "+c.path+" field", c.request(""))
	})
}

func TestInvalidKeyFieldNeverFallsBack(t *testing.T) {
	t.Parallel()
	eachKeyFieldCase(t, func(t *testing.T, c keyFieldCase) {
		t.Helper()
		s := c.serveTransfers(t, c.op, withKeyField(c.path), withOptionalKey())
		for _, key := range []string{" ", "t\n1", "€", strings.Repeat("k", 256)} {
			s.expect("KEY_INVALID", c.request(key))
			s.expect("KEY_INVALID", c.request(key), "m-1")
		}
		s.expect("transfer 1", c.request(strings.Repeat("k", 255)))
	})
}

func TestOptionalKeyFieldRepeatsOnlyCallsWithoutAnyKey(t *testing.T) {
	t.Parallel()
	eachKeyFieldCase(t, func(t *testing.T, c keyFieldCase) {
		t.Helper()
		s := c.serveTransfers(t, c.op, withKeyField(c.path), withOptionalKey())
		for range 2 {
			s.expect("transfer 1", c.request("t-1"))
			s.expect("transfer 2", c.request(""), "m-1")
		}
		s.expect("transfer 3", c.request(""))
		s.expect("transfer 4", c.request(""))
	})
}

func TestKeyFieldIsIgnoredWithoutTheOption(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{nativeGRPC, "connect", "connect2"} {
		s := p.serveTransfers(t, operation(t, stores.Memory(t), idem.AtLeastOnce))
		s.expect("KEY_MISSING: missing idempotency key; send it as idempotency-key", `request_id: "t-1"`)
		s.expect("transfer 1", `request_id: "t-1"`, "m-1")
		s.expect("transfer 2", `request_id: "t-1"`, "m-2")
	}
}

func TestUnprotectedMethodNeedsNoKeyField(t *testing.T) {
	t.Parallel()
	for _, p := range []protocol{nativeGRPC, "connect", "connect2"} {
		s := p.serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce), withKeyField("response_status.message"))
		testenv.Must(t, testenv.ErrorOf(s.client.EmptyCall(t.Context(), &pb.Empty{})))
	}
}

func TestUnusableKeyFieldIsRefusedAtStartup(t *testing.T) {
	t.Parallel()
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	check := func(err error, want string) {
		t.Helper()
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrConfig with %q", err, want)
		}
	}

	methods := map[string]*idem.Operation{sendTransfer: op, unary: op}
	for path, want := range map[string]string{"": "invalid path", "origin.": "invalid path", "request_id": unary} {
		check(testenv.ErrorOf(idemgrpc.UnaryServerInterceptor(methods, idemgrpc.WithoutPrincipal(), idemgrpc.WithKeyField(path))), want)
		check(testenv.ErrorOf(idemconnect.Interceptor(methods, idemconnect.WithoutPrincipal(), idemconnect.WithKeyField(path))), want)
	}

	handwritten := &grpc.ServiceDesc{ServiceName: "Handwritten", Methods: []grpc.MethodDesc{{MethodName: "Send"}}}
	_, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{"/Handwritten/Send": op},
		idemgrpc.WithoutPrincipal(), idemgrpc.WithServices(handwritten), idemgrpc.WithKeyField("request_id"))
	check(err, "not defined in a proto file")
}

// A custom codec or an earlier interceptor can supply a request of another type than the proto file
// declares.
func TestUnreadableKeyFieldDoesNotLeaveACallUnprotected(t *testing.T) {
	t.Parallel()
	protect, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{sendTransfer: operation(t, stores.Memory(t), idem.AtLeastOnce)},
		idemgrpc.WithKeyField("request_id"), idemgrpc.WithOptionalKey(), idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(quiet))
	testenv.Must(t, err)
	for _, req := range []any{&pb.Empty{}, []byte("raw")} {
		_, err := protect(t.Context(), req, &grpc.UnaryServerInfo{FullMethod: sendTransfer},
			func(context.Context, any) (any, error) { return response("sent"), nil })
		answer{status: status.Convert(err)}.wantProblem(t, codes.Internal, idemgrpc.Misconfigured, false)
	}
}
