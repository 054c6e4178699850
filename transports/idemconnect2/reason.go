package idemconnect2

import "github.com/idem-go/idem/transports/internal/rpc"

// Domain distinguishes idem's google.rpc.ErrorInfo from those of other services. Check it before
// you read a [Reason] from an error.
const Domain = rpc.Domain

// Reason explains why a client didn't receive the handler's response, and appears in the error's
// google.rpc.ErrorInfo. The values are stable, so clients can rely on them, and they match those in
// package idemgrpc.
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
	KeyMissing         = rpc.KeyMissing         // invalid_argument: the call has no key, but the procedure needs one
	KeyInvalid         = rpc.KeyInvalid         // invalid_argument: the key is malformed, or the call has two keys
	Forbidden          = rpc.Forbidden          // permission_denied: the principal is unknown
	InProgress         = rpc.InProgress         // aborted, RetryInfo: the first call is running
	OutcomePending     = rpc.OutcomePending     // aborted, RetryInfo: the outcome is unknown but may still arrive
	OutcomeUnknown     = rpc.OutcomeUnknown     // failed_precondition: the handler may have run, but its outcome isn't recorded
	KeyReused          = rpc.KeyReused          // failed_precondition: the key was used for a different request
	KeyExpired         = rpc.KeyExpired         // already_exists: the handler ran, but its response is no longer kept
	ResponseOmitted    = rpc.ResponseOmitted    // already_exists: the handler ran or committed, but its response wasn't stored
	StoreUnavailable   = rpc.StoreUnavailable   // unavailable, RetryInfo: the store failed; retry with the same key
	Interrupted        = rpc.Interrupted        // unavailable, RetryInfo: the lease was lost, or Enlist found an earlier commit
	ResponseUnreadable = rpc.ResponseUnreadable // internal: this server can't read the stored response
	Misconfigured      = rpc.Misconfigured      // internal: the server is misconfigured; see its log for details
)
