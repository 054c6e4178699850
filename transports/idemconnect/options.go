package idemconnect

import (
	"context"
	"log/slog"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/idem-go/idem/transports/internal/rpc"
)

// The names of headers.
const (
	KeyHeader      = "Idempotency-Key"      // the default of [WithKeyHeader]
	ReplayedHeader = "Idempotency-Replayed" // the response header that marks a replay; its value is "true"
)

type (
	// Option configures the interceptor of handlers.
	Option = rpc.Option[connect.AnyRequest]
	// ClientOption configures the interceptor of a client.
	ClientOption = rpc.ClientOption
	// KeyHeaderOption is an [Option] and a [ClientOption].
	KeyHeaderOption = rpc.KeyEntryOption[connect.AnyRequest]

	config = rpc.Config[connect.AnyRequest]
)

// WithKeyHeader sets the name of the header that contains the key. Handlers and clients need the
// same name. A name that Connect, gRPC or HTTP reserves is rejected. Default: [KeyHeader].
func WithKeyHeader(name string) KeyHeaderOption {
	return rpc.WithKeyEntry[connect.AnyRequest]("WithKeyHeader", name)
}

// WithPrincipal sets a function that identifies the caller, for example a customer or a user. Each
// principal has its own keys. f runs before the handler, with the context that the earlier
// interceptors have prepared. If f returns a [connect.Error], the client gets that error. If f
// returns any other error or an empty principal, the client gets permission_denied, and the error
// is logged.
//
// An operation from [idem.New] needs this option or [WithoutPrincipal]: otherwise [Interceptor]
// returns [idem.ErrConfig]. If all operations are from [idem.NewOperation] without [idem.Strict],
// all clients share their keys by default, and a warning is logged.
func WithPrincipal(f func(context.Context, connect.AnyRequest) (string, error)) Option {
	return rpc.NewOption("WithPrincipal", f == nil, func(c *config) { c.Principal = f })
}

// WithoutPrincipal says that all clients may share their keys. It prevents the error or the
// warning that [WithPrincipal] describes.
func WithoutPrincipal() Option {
	return rpc.NewOption("WithoutPrincipal", false, func(c *config) { c.SharedKeys = true })
}

// WithOptionalKey lets calls without a key run each time they arrive. Under ExactlyOnce, they have a
// transaction too. Default: a client that sends no key gets invalid_argument.
func WithOptionalKey() Option {
	return rpc.NewOption("WithOptionalKey", false, func(c *config) { c.OptionalKey = true })
}

// WithScope makes several procedures share their keys, or keeps the keys of a procedure that is
// renamed. name replaces the full name of the procedure in the stored keys:
//
//	idemconnect.WithScope("charges", paymentsv1connect.PaymentsChargeProcedure, paymentsv1connect.PaymentsChargeCardProcedure)
//	idemconnect.WithScope("/payments.v1.Payments/Charge", paymentsv1connect.PaymentsPayProcedure) // Pay was called Charge
//
// Procedures that share keys need the same operation. If a key was used for a procedure with
// other message types, the client gets KEY_REUSED. The name is stored, so do not change it later.
// To find a key with [idem.Operation.Inspect], pass [idem.WithScope](name), followed by
// [idem.WithScope](principal) if there is a principal. Default: each procedure has its own keys.
func WithScope(name string, procedures ...string) Option {
	return rpc.WithScope[connect.AnyRequest](name, procedures)
}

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

// WithFinal sets which codes are final, for AtLeastOnce operations. An error with a final code is
// stored and replayed. After any other code, the failure policy of the operation decides; by
// default a retry runs the handler again. Default: all codes are final except canceled, unknown,
// deadline_exceeded, resource_exhausted, aborted, unimplemented, internal, unavailable and
// data_loss.
func WithFinal(f func(connect.Code) bool) Option {
	return rpc.NewOption("WithFinal", f == nil, func(c *config) {
		c.Final = func(code uint32) bool { return f(connect.Code(code)) }
	})
}

// WithRollback sets which codes roll back the transaction of an ExactlyOnce operation. After an
// error with any other code, the transaction is committed and the error is stored. Default: all
// codes roll back.
func WithRollback(f func(connect.Code) bool) Option {
	return rpc.NewOption("WithRollback", f == nil, func(c *config) {
		c.Failed = func(code uint32) bool { return f(connect.Code(code)) }
	})
}

// WithLogger sets the logger for failures whose cause is not sent to clients, and for the warning
// that no principal is configured. Default: [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return rpc.NewOption("WithLogger", l == nil, func(c *config) { c.Logger = l })
}
