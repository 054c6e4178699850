package idemgrpc

import "github.com/idem-go/idem/transports/internal/rpc"

// Domain distinguishes idem's google.rpc.ErrorInfo from those of other services. Check it before
// you read a [Reason] from a status.
const Domain = rpc.Domain

// Reason explains why a client didn't receive the handler's response, and appears in the status's
// google.rpc.ErrorInfo. The values are stable, so clients can rely on them.
type Reason = rpc.Reason

// Each reason's comment begins with the code that the client receives. RetryInfo means that the
// response also specifies when to retry.
//
// Some reasons depend on the request or the operation:
//
//   - A key is malformed if it's blank, longer than 255 bytes, or not printable ASCII.
//   - While the first call is running, duplicates receive OutcomePending under AtMostOnce and
//     InProgress otherwise.
//   - Under AtMostOnce, a panic, crash, or lost lease leads to OutcomeUnknown.
//   - KeyExpired requires idem.WithTombstone, without which the handler runs again.
//
// Under ExactlyOnce, OutcomePending means that it isn't yet known whether the transaction
// committed. While an ExactlyOnce call is running in another process, a different request with its
// key receives InProgress rather than KeyReused.
const (
	KeyMissing         = rpc.KeyMissing         // INVALID_ARGUMENT: the call has no key, but the method needs one
	KeyInvalid         = rpc.KeyInvalid         // INVALID_ARGUMENT: the key is malformed, or the call has two keys
	Forbidden          = rpc.Forbidden          // PERMISSION_DENIED: the principal is unknown
	InProgress         = rpc.InProgress         // ABORTED, RetryInfo: the first call is running
	OutcomePending     = rpc.OutcomePending     // ABORTED, RetryInfo: the outcome is unknown but may still arrive
	OutcomeUnknown     = rpc.OutcomeUnknown     // FAILED_PRECONDITION: the handler may have run, but its outcome isn't recorded
	KeyReused          = rpc.KeyReused          // FAILED_PRECONDITION: the key was used for a different request
	KeyExpired         = rpc.KeyExpired         // ALREADY_EXISTS: the handler ran, but its response is no longer kept
	ResponseOmitted    = rpc.ResponseOmitted    // ALREADY_EXISTS: the handler ran or committed, but its response wasn't stored
	StoreUnavailable   = rpc.StoreUnavailable   // UNAVAILABLE, RetryInfo: the store failed; retry with the same key
	Interrupted        = rpc.Interrupted        // UNAVAILABLE, RetryInfo: the lease was lost, or Enlist found an earlier commit
	ResponseUnreadable = rpc.ResponseUnreadable // INTERNAL: this server can't read the stored response
	Misconfigured      = rpc.Misconfigured      // INTERNAL: the server is misconfigured; see its log for details
)
