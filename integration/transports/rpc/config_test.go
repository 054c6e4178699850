package rpc_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgrpc"
)

func TestInvalidConfigurationIsRefused(t *testing.T) {
	t.Parallel()
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	raw := operation(t, stores.Memory(t), idem.AtLeastOnce, idem.WithCodec(codec.Raw()))
	storingDeclines := operation(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce, idem.WithFailurePolicy(idem.PolicyCache))
	plain := &grpc.ServiceDesc{
		ServiceName: "plain.Service", Methods: []grpc.MethodDesc{{MethodName: "Do"}}, Streams: []grpc.StreamDesc{{StreamName: "Watch"}},
	}
	for _, row := range []struct {
		says   string
		method string
		op     *idem.Operation
		opts   []idemgrpc.Option
	}{
		{"streaming methods are not supported", pb.TestService_StreamingInputCall_FullMethodName, op, nil},
		{"streaming methods are not supported", pb.TestService_StreamingOutputCall_FullMethodName, op, nil},
		{"streaming methods are not supported", pb.TestService_FullDuplexCall_FullMethodName, op, nil},
		{"streaming methods are not supported", "/plain.Service/Watch", op, []idemgrpc.Option{idemgrpc.WithServices(plain)}},
		{"unknown method", "/plain.Service/Undo", op, []idemgrpc.Option{idemgrpc.WithServices(plain)}},
		{"unknown method", "/plain.Service/Do", op, nil},
		{"unknown method", "grpc.testing.TestService/UnaryCall", op, nil},
		{"unknown method", "/grpc.testing.TestService", op, nil},
		{"unknown method", "/grpc.testing/TestService", op, nil},
		{"operation must not be nil", unary, nil, nil},
		{"raw codec stores only []byte", unary, raw, nil},
		{"use PolicyRelease", unary, storingDeclines, nil},
		{"option must not be nil", unary, op, []idemgrpc.Option{nil}},
		{"WithPrincipal: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithPrincipal(nil)}},
		{"WithFingerprint: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithFingerprint(nil)}},
		{"WithFinal: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithFinal(nil)}},
		{"WithRollback: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithRollback(nil)}},
		{"WithServices: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithServices(nil)}},
		{"WithLogger: argument must not be nil", unary, op, []idemgrpc.Option{idemgrpc.WithLogger(nil)}},
	} {
		_, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{row.method: row.op}, row.opts...)
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), row.says) {
			t.Errorf("%s: %v does not say %q", row.method, err, row.says)
		}
	}
	if _, err := idemgrpc.UnaryServerInterceptor(nil); !errors.Is(err, idem.ErrConfig) {
		t.Errorf("got %v, want idem.ErrConfig", err)
	}
	_, err := idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{"/plain.Service/Do": op},
		idemgrpc.WithServices(plain), idemgrpc.WithoutPrincipal())
	testenv.Must(t, err)
}

func TestWithFingerprintSetsWhatIsCompared(t *testing.T) {
	t.Parallel()
	s := serve(t, operation(t, stores.Memory(t), idem.AtLeastOnce),
		idemgrpc.WithFingerprint(func(_ context.Context, m proto.Message) ([]byte, error) {
			if len(m.(*pb.SimpleRequest).GetPayload().GetBody()) == 0 {
				return nil, errors.New("secret")
			}
			return m.(*pb.SimpleRequest).GetPayload().GetBody()[:1], nil
		}))
	s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("done"), nil }
	for _, body := range []string{"500", "501"} {
		if a := s.call("k", body); a.body != "done" {
			t.Errorf("got %+v, want the body \"done\"", a)
		}
	}
	s.call("k", "900").wantProblem(t, 9, idemgrpc.KeyReused, false)
	s.call("k", "").wantProblem(t, 13, idemgrpc.Misconfigured, false)
}

// option returns a custom protobuf method option. It also registers the descriptor of a service
// that uses the option, as generated code would do.
var option = sync.OnceValues(func() (protoreflect.ExtensionType, error) {
	own := &descriptorpb.FileDescriptorProto{
		Name: new("idemgrpc_test_option.proto"), Package: new("idemgrpc_test"), Syntax: new("proto3"),
		Dependency: []string{"google/protobuf/descriptor.proto"},
		Extension: []*descriptorpb.FieldDescriptorProto{{
			Name: new("idem_operation"), Number: proto.Int32(50001), Extendee: new(".google.protobuf.MethodOptions"),
			Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
		}},
	}
	file, err := protodesc.NewFile(own, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	ext := dynamicpb.NewExtensionType(file.Extensions().Get(0))
	options := &descriptorpb.MethodOptions{}
	proto.SetExtension(options, ext, "payments")
	empty := new(".google.protobuf.MethodOptions")
	service := &descriptorpb.FileDescriptorProto{
		Name: new("idemgrpc_test_service.proto"), Package: new("idemgrpc_test"), Dependency: []string{"google/protobuf/descriptor.proto"},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("Payments"), Method: []*descriptorpb.MethodDescriptorProto{
			{Name: new("Charge"), InputType: empty, OutputType: empty, Options: options},
			{Name: new("List"), InputType: empty, OutputType: empty},
		}}},
	}
	file, err = protodesc.NewFile(service, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}
	return ext, protoregistry.GlobalFiles.RegisterFile(file)
})

func TestMethodsByOptionFindsMethods(t *testing.T) { //nolint:paralleltest // it registers a file, which other tests may read
	ext, err := option()
	testenv.Must(t, err)
	op := operation(t, stores.Memory(t), idem.AtLeastOnce)
	r, err := idem.NewRegistry(op)
	testenv.Must(t, err)
	methods, err := idemgrpc.MethodsByOption(ext, r)
	if testenv.Must(t, err); len(methods) != 1 || methods["/idemgrpc_test.Payments/Charge"] != op {
		t.Errorf("got %v, want only the method Charge", methods)
	}
	_, err = idemgrpc.UnaryServerInterceptor(methods, idemgrpc.WithoutPrincipal())
	testenv.Must(t, err)

	other := stores.Operation(t, "other", stores.Memory(t), idem.AtLeastOnce)
	strangers, err := idem.NewRegistry(other)
	testenv.Must(t, err)
	for says, err := range map[string]error{
		"extension and registry must not be nil": testenv.ErrorOf(idemgrpc.MethodsByOption(nil, r)),
		"no such operation in the registry":      testenv.ErrorOf(idemgrpc.MethodsByOption(ext, strangers)),
		"must be a string field that extends":    testenv.ErrorOf(idemgrpc.MethodsByOption(dynamicpb.NewExtensionType(descriptorExtension(t)), r)),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), says) {
			t.Errorf("%v does not say %q", err, says)
		}
	}
}

// descriptorExtension returns an extension of MessageOptions, which is not a method option.
func descriptorExtension(t *testing.T) protoreflect.ExtensionDescriptor {
	t.Helper()
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("x.proto"), Dependency: []string{"google/protobuf/descriptor.proto"},
		Extension: []*descriptorpb.FieldDescriptorProto{{
			Name: new("x"), Number: proto.Int32(50002), Extendee: new(".google.protobuf.MessageOptions"),
			Type: descriptorpb.FieldDescriptorProto_TYPE_STRING.Enum(), Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
		}},
	}, protoregistry.GlobalFiles)
	testenv.Must(t, err)
	return file.Extensions().Get(0)
}

func TestSuccessIsStoredWhateverWithFinalSays(t *testing.T) {
	t.Parallel()
	never := func(codes.Code) bool { return false }
	always := func(codes.Code) bool { return true }
	for _, g := range allstores.Guarantees(testenv.SQLite) {
		s := serve(t, operation(t, allstores.Open(t, testenv.SQLite), g), idemgrpc.WithFinal(never), idemgrpc.WithRollback(always))
		s.handle = func(context.Context, *pb.SimpleRequest) (*pb.SimpleResponse, error) { return response("done"), nil }
		s.call("k", "500")
		if a := s.call("k", "500"); a.body != "done" || !a.replayed {
			t.Errorf("%v: got %+v, want the body \"done\" and a replay", g, a)
		}
	}
}
