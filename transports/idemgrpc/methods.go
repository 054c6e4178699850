package idemgrpc

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/rpc"
)

// MethodsByOption builds the map for [UnaryServerInterceptor] from the methods annotated with ext
// in their proto files. You define the extension yourself, and set it to the alias of an operation
// in r:
//
//	extend google.protobuf.MethodOptions { string idem_operation = 50001; }
//	…
//	rpc Charge(ChargeRequest) returns (Receipt) { option (idem_operation) = "payments"; }
//
// If r has no such operation or no method has the option, MethodsByOption returns an [*idem.Error]
// with the reason [idem.ErrConfig].
func MethodsByOption(ext protoreflect.ExtensionType, r *idem.Registry) (map[string]*idem.Operation, error) {
	if ext == nil || r == nil {
		return nil, configError("extension and registry must not be nil")
	}
	desc := ext.TypeDescriptor()
	if desc.ContainingMessage().FullName() != "google.protobuf.MethodOptions" || desc.Kind() != protoreflect.StringKind || desc.IsList() {
		return nil, configError("invalid option %s; must be a string field that extends google.protobuf.MethodOptions", desc.FullName())
	}
	methods, errs := map[string]*idem.Operation{}, []error(nil)
	for _, m := range methodsWithOption(ext) {
		op, err := r.Operation(idem.Alias(proto.GetExtension(m.Options(), ext).(string))) //nolint:forcetypeassert // it is of StringKind
		if err != nil {
			errs = append(errs, configError("%s: %w", m.FullName(), err))
		}
		methods[rpc.MethodName(m)] = op
	}
	if len(methods) == 0 {
		return nil, configError("no method has option %s; import the generated packages", desc.FullName())
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return methods, nil
}

// methodsWithOption returns the methods that have the option.
func methodsWithOption(option protoreflect.ExtensionType) (found []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			methods := f.Services().Get(i).Methods()
			for j := range methods.Len() {
				if m := methods.Get(j); m.Options() != nil && proto.HasExtension(m.Options(), option) {
					found = append(found, m)
				}
			}
		}
		return true
	})
	return found
}

func configError(format string, args ...any) error {
	return rpc.ConfigError("idemgrpc", fmt.Errorf("MethodsByOption: "+format, args...))
}
