package idemgrpc

import (
	"context"
	"log/slog"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem/transports/internal/rpc"
)

// The names of metadata entries.
const (
	KeyEntry      = rpc.KeyEntry           // the default of [WithKeyEntry]
	ReplayedEntry = "idempotency-replayed" // the response header that marks a replay; its value is "true"
)

type (
	// Option configures the interceptor of a server.
	Option = rpc.Option[any]
	// ClientOption configures the interceptor of a client.
	ClientOption = rpc.ClientOption
	// KeyEntryOption is an [Option] and a [ClientOption].
	KeyEntryOption = rpc.KeyEntryOption[any]

	config = rpc.Config[any]
)

// WithKeyEntry sets the name of the metadata entry that contains the key. Servers and clients
// need the same name. A name that gRPC reserves is rejected. Default: [KeyEntry].
func WithKeyEntry(name string) KeyEntryOption {
	return rpc.WithKeyEntry[any]("WithKeyEntry", name)
}

// WithPrincipal sets a function that identifies the caller, for example a customer or a user. Each
// principal has its own keys. f runs before the handler, with the context that the earlier
// interceptors have prepared. If f returns a status as its error, the client gets that status. If f
// returns any other error or an empty principal, the client gets PERMISSION_DENIED, and the error
// is logged.
//
// An operation from [idem.New] needs this option or [WithoutPrincipal]: otherwise
// [UnaryServerInterceptor] returns [idem.ErrConfig]. If all operations are from [idem.NewOperation]
// without [idem.Strict], all clients share their keys by default, and a warning is logged.
func WithPrincipal(f func(context.Context) (string, error)) Option {
	return rpc.NewOption("WithPrincipal", f == nil, func(c *config) {
		c.Principal = func(ctx context.Context, _ any) (string, error) { return f(ctx) }
	})
}

// WithoutPrincipal says that all clients may share their keys. It prevents the error or the
// warning that [WithPrincipal] describes.
func WithoutPrincipal() Option {
	return rpc.NewOption("WithoutPrincipal", false, func(c *config) { c.SharedKeys = true })
}

// WithOptionalKey lets calls without a key run each time they arrive. Under ExactlyOnce, they have a
// transaction too. Default: a client that sends no key gets INVALID_ARGUMENT.
func WithOptionalKey() Option {
	return rpc.NewOption("WithOptionalKey", false, func(c *config) { c.OptionalKey = true })
}

// WithScope makes several methods share their keys, or keeps the keys of a method that is
// renamed. name replaces the full name of the method in the stored keys:
//
//	idemgrpc.WithScope("charges", pb.Payments_Charge_FullMethodName, pb.Payments_ChargeCard_FullMethodName)
//	idemgrpc.WithScope("/payments.v1.Payments/Charge", pb.Payments_Pay_FullMethodName) // Pay was called Charge
//
// Methods that share keys need the same operation. If a key was used for a method with other
// message types, the client gets KEY_REUSED. The name is stored, so do not change it later. To
// find a key with [idem.Operation.Inspect], pass [idem.WithScope](name), followed by
// [idem.WithScope](principal) if there is a principal. Default: each method has its own keys.
func WithScope(name string, methods ...string) Option { return rpc.WithScope[any](name, methods) }

// FingerprintFunc returns the fingerprint of a request. A retry must have the same fingerprint as
// the first request.
type FingerprintFunc func(ctx context.Context, req proto.Message) ([]byte, error)

// WithFingerprint sets the function that computes the fingerprint of a request. If a key was used
// with another fingerprint, the client gets KEY_REUSED. The message types are always compared
// too. Default: the fingerprint covers the whole encoded request.
//
// So after you rename a message type, retries of earlier calls get KEY_REUSED.
func WithFingerprint(f FingerprintFunc) Option {
	return rpc.NewOption("WithFingerprint", f == nil, func(c *config) { c.Fingerprint = f })
}

// WithFinal sets which codes are final, for AtLeastOnce operations. A final code is stored and
// replayed. After any other code, the failure policy of the operation decides; by default a retry
// runs the handler again. OK is always final, and f is not called for it. Default: all codes are
// final except CANCELLED, UNKNOWN, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, ABORTED, UNIMPLEMENTED,
// INTERNAL, UNAVAILABLE and DATA_LOSS.
func WithFinal(f func(codes.Code) bool) Option {
	return rpc.NewOption("WithFinal", f == nil, func(c *config) {
		c.Final = func(code uint32) bool { return f(codes.Code(code)) }
	})
}

// WithRollback sets which codes roll back the transaction of an ExactlyOnce operation. After any
// other code, the transaction is committed and the status is stored. OK always commits, and f is
// not called for it. Default: all codes except OK roll back.
func WithRollback(f func(codes.Code) bool) Option {
	return rpc.NewOption("WithRollback", f == nil, func(c *config) {
		c.Failed = func(code uint32) bool { return f(codes.Code(code)) }
	})
}

// WithServices describes services that were not generated from a proto file, so that their
// methods can be protected. Services whose generated packages are imported are known without this
// option.
func WithServices(descs ...*grpc.ServiceDesc) Option {
	return rpc.NewOption("WithServices", slices.Contains(descs, nil), func(c *config) {
		for _, d := range descs {
			for _, m := range d.Methods {
				c.Undescribed["/"+d.ServiceName+"/"+m.MethodName] = false
			}
			for _, s := range d.Streams {
				c.Undescribed["/"+d.ServiceName+"/"+s.StreamName] = true
			}
		}
	})
}

// WithLogger sets the logger for failures whose cause is not sent to clients, and for the warning
// that no principal is configured. Default: [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return rpc.NewOption("WithLogger", l == nil, func(c *config) { c.Logger = l })
}
