package idemgrpc

import "github.com/idem-go/idem/transports/internal/rpc"

// Domain is the domain of the google.rpc.ErrorInfo in each status that has a [Reason].
const Domain = rpc.Domain

// Reason says why a client gets no response from the handler. The status contains it as the reason of a
// google.rpc.ErrorInfo. The values are stable, so clients can rely on them.
type Reason = rpc.Reason

// The reasons. Each comment begins with the status code that the client gets. RetryInfo means that
// the status says when to retry.
//
// A key is malformed if it is blank, longer than 255 bytes or not printable ASCII. While the first
// call runs, a duplicate gets OutcomePending under AtMostOnce, and InProgress under the other
// guarantees. Under ExactlyOnce, OutcomePending means that nobody knows yet whether the transaction
// was committed. OutcomeUnknown follows a panic, the death of a process or a lost lease under
// AtMostOnce. KeyExpired needs idem.WithTombstone; without it, the handler runs again. While an
// ExactlyOnce call runs in another process, another request with its key gets InProgress instead of
// KeyReused.
const (
	KeyMissing         = rpc.KeyMissing         // INVALID_ARGUMENT: the call has no key, and the method needs one
	KeyInvalid         = rpc.KeyInvalid         // INVALID_ARGUMENT: the key is malformed, or the call has two keys
	Forbidden          = rpc.Forbidden          // PERMISSION_DENIED: the principal is not known
	InProgress         = rpc.InProgress         // ABORTED, RetryInfo: the first call is running
	OutcomePending     = rpc.OutcomePending     // ABORTED, RetryInfo: the outcome is unknown, and may still arrive
	OutcomeUnknown     = rpc.OutcomeUnknown     // FAILED_PRECONDITION: the handler may have run, and its outcome is not recorded
	KeyReused          = rpc.KeyReused          // FAILED_PRECONDITION: the key was used for another request
	KeyExpired         = rpc.KeyExpired         // ALREADY_EXISTS: the handler has run, and its response is no longer kept
	ResponseOmitted    = rpc.ResponseOmitted    // ALREADY_EXISTS: the handler has run, and its response could not be stored
	StoreUnavailable   = rpc.StoreUnavailable   // UNAVAILABLE, RetryInfo: the store failed; retry with the same key
	Interrupted        = rpc.Interrupted        // UNAVAILABLE, RetryInfo: the handler was cancelled because its lease was lost
	ResponseUnreadable = rpc.ResponseUnreadable // INTERNAL: this server cannot read the stored response
	Misconfigured      = rpc.Misconfigured      // INTERNAL: the server is configured incorrectly; its log says how
)
