// Package rpc contains the common part of idemgrpc and idemconnect. It runs the calls of methods as
// operations, stores the responses and errors of their handlers, and tells clients why they get no response. It is a
// separate module, so that the root module does not depend on protobuf.
package rpc

import (
	"context"
	"errors"
	"fmt"
	"strings"

	statuspb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/handler"
)

// Protocol contains the differences between gRPC and Connect. Handlers take a Req and return a Res.
type Protocol[Req, Res any] interface {
	// Entry returns the values of a metadata entry of the request.
	Entry(ctx context.Context, req Req, name string) []string
	// Message returns the message in a Req or a Res.
	Message(reqOrRes any) any
	// Status returns the status of an error, or nil if the error has none.
	Status(err error) *statuspb.Status
	// Error returns an error with the status.
	Error(s *statuspb.Status) error
	// Replay returns a stored answer. s is the stored status, or nil if the message m was stored.
	Replay(ctx context.Context, m proto.Message, s *statuspb.Status) (Res, error)
}

// Interceptor runs the calls of the protected methods as operations.
type Interceptor[Req, Res any] struct {
	Config[Req]

	publicPackage string // the package that users import; for error messages
	protocol      Protocol[Req, Res]
	methods       map[string]method
}

// method is a protected method.
type method struct {
	operation    *idem.Operation
	scope        string                // the scope of its keys
	responseType protoreflect.FullName // the type of the response; "" if the method is not in a proto file
}

// New returns an interceptor for the methods in operations. It returns an error if a method cannot
// be protected.
func New[Req, Res any](
	pkg string, p Protocol[Req, Res], operations map[string]*idem.Operation, opts []Option[Req],
) (*Interceptor[Req, Res], error) {
	c, err := newConfig(opts)
	if err != nil {
		return nil, ConfigError(pkg, err)
	}
	if len(operations) == 0 {
		return nil, ConfigError(pkg, errors.New("no methods to protect; map at least one method to an operation"))
	}
	i := &Interceptor[Req, Res]{Config: c, publicPackage: pkg, protocol: p, methods: map[string]method{}}
	for name, op := range operations {
		m, err := c.newMethod(name, op)
		if err != nil {
			return nil, ConfigError(pkg, fmt.Errorf("%s: %w", name, err))
		}
		if c.Principal == nil && !c.SharedKeys {
			if err := handler.RequirePrincipal(pkg, op); err != nil {
				return nil, err
			}
		}
		i.methods[name] = m
	}
	if err := i.applyScopeOptions(); err != nil {
		return nil, ConfigError(pkg, err)
	}
	if err := i.registerOutcomeAdapters(); err != nil {
		return nil, ConfigError(pkg, err)
	}
	if c.Principal == nil && !c.SharedKeys {
		c.Logger.Warn(pkg+": no principal is configured, so a caller who guesses another's key receives their response",
			"hint", "pass WithPrincipal, or WithoutPrincipal if callers may share keys"+handler.PrincipalChangesKeys)
	}
	return i, nil
}

// newMethod returns the method with this name, or an error if it cannot be protected.
func (c *Config[Req]) newMethod(name string, op *idem.Operation) (method, error) {
	streams, found := c.Undescribed[name]
	m := method{operation: op, scope: name}
	if d := findMethod(name); d != nil {
		streams, found, m.responseType = d.IsStreamingClient() || d.IsStreamingServer(), true, d.Output().FullName()
	}
	switch {
	case op == nil:
		return m, errors.New("operation must not be nil; create one with idem.New")
	case !found:
		return m, errors.New("unknown method; import the generated package and use its /package.Service/Method constant, " +
			"or pass WithServices for a gRPC service without a proto file")
	case streams:
		return m, errors.New("streaming methods are not supported; protect only unary methods, or call idem.Execute inside the handler")
	}
	var err error
	m.operation, err = handler.Prepare[Response](op)
	return m, err
}

// findMethod returns the method with this name, or nil if no imported proto file has it.
func findMethod(name string) protoreflect.MethodDescriptor {
	full := strings.ReplaceAll(strings.TrimPrefix(name, "/"), "/", ".")
	d, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(full)) // nil if there is none
	if d, ok := d.(protoreflect.MethodDescriptor); ok && name == MethodName(d) {
		return d
	}
	return nil
}

// MethodName returns the name of a method as gRPC and Connect write it.
func MethodName(d protoreflect.MethodDescriptor) string {
	return fmt.Sprintf("/%s/%s", d.Parent().FullName(), d.Name())
}

// applyScopeOptions applies the WithScope options.
func (i *Interceptor[Req, Res]) applyScopeOptions() error {
	given := map[string]string{}
	for _, s := range i.Scopes {
		for _, name := range s.Methods {
			m, protected := i.methods[name]
			if !protected {
				return fmt.Errorf("WithScope(%q): %s is not protected; list only methods that have an operation", s.Name, name)
			}
			if other, twice := given[name]; twice {
				return fmt.Errorf("WithScope(%q): %s is already in scope %q; list each method only once", s.Name, name, other)
			}
			given[name], m.scope = s.Name, s.Name
			i.methods[name] = m
		}
	}
	operations := map[string]*idem.Operation{}
	for name, m := range i.methods {
		if other := operations[m.scope]; other != nil && !sameAliasAndDriver(other, m.operation) {
			return fmt.Errorf("WithScope(%q): %s uses a different operation; methods that share a scope must use the same one",
				m.scope, name)
		}
		operations[m.scope] = m.operation
	}
	return nil
}

// sameAliasAndDriver reports whether two operations have the same name and the same driver. They may have
// different defaults; see [idem.Operation.With].
func sameAliasAndDriver(a, b *idem.Operation) bool {
	return a.Alias() == b.Alias() && a.Driver() == b.Driver()
}

// ConfigError returns an [idem.Error] whose Reason is [idem.ErrConfig].
func ConfigError(pkg string, err error) error {
	if errors.Is(err, idem.ErrConfig) {
		return fmt.Errorf("%s: %w", pkg, err)
	}
	return &idem.Error{Reason: idem.ErrConfig, Detail: pkg + ": " + err.Error()}
}
