package idemconnect

import "github.com/idem-go/idem/transports/internal/rpc"

// Domain is the domain of the google.rpc.ErrorInfo in each error that has a [Reason].
const Domain = rpc.Domain

// Reason says why a client gets no response from the handler. The error contains it as the reason of a
// google.rpc.ErrorInfo. The values are stable, so clients can rely on them. Package idemgrpc has the same ones.
type Reason = rpc.Reason

// The reasons. Each comment begins with the error code that the client gets. RetryInfo means that
// the error says when to retry.
//
// A key is malformed if it is blank, longer than 255 bytes or not printable ASCII. While the first
// call runs, a duplicate gets OutcomePending under AtMostOnce, and InProgress under the other
// guarantees. Under ExactlyOnce, OutcomePending means that nobody knows yet whether the transaction
// was committed. OutcomeUnknown follows a panic, the death of a process or a lost lease under
// AtMostOnce. KeyExpired needs idem.WithTombstone; without it, the handler runs again. While an
// ExactlyOnce call runs in another process, another request with its key gets InProgress instead of
// KeyReused.
const (
	KeyMissing         = rpc.KeyMissing         // invalid_argument: the call has no key, and the procedure needs one
	KeyInvalid         = rpc.KeyInvalid         // invalid_argument: the key is malformed, or the call has two keys
	Forbidden          = rpc.Forbidden          // permission_denied: the principal is not known
	InProgress         = rpc.InProgress         // aborted, RetryInfo: the first call is running
	OutcomePending     = rpc.OutcomePending     // aborted, RetryInfo: the outcome is unknown, and may still arrive
	OutcomeUnknown     = rpc.OutcomeUnknown     // failed_precondition: the handler may have run, and its outcome is not recorded
	KeyReused          = rpc.KeyReused          // failed_precondition: the key was used for another request
	KeyExpired         = rpc.KeyExpired         // already_exists: the handler has run, and its response is no longer kept
	ResponseOmitted    = rpc.ResponseOmitted    // already_exists: the handler has run, and its response could not be stored
	StoreUnavailable   = rpc.StoreUnavailable   // unavailable, RetryInfo: the store failed; retry with the same key
	Interrupted        = rpc.Interrupted        // unavailable, RetryInfo: the handler was cancelled because its lease was lost
	ResponseUnreadable = rpc.ResponseUnreadable // internal: this server cannot read the stored response
	Misconfigured      = rpc.Misconfigured      // internal: the server is configured incorrectly; its log says how
)
