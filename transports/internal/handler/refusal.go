package handler

import (
	"errors"
	"time"

	"github.com/idem-go/idem"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/driverkit/enlist"
)

// Reason is why a client receives neither the handler's response nor a stored one. Each transport
// has a table that gives it a status and words.
type Reason uint8

// These are the possible reasons.
const (
	Failed             Reason = iota // the error isn't idem's, such as a failure that an operator recorded
	Misconfigured                    // the program uses idem incorrectly
	KeyInvalid                       // the key can't be used
	KeyReused                        // the key belongs to a different request
	KeyExpired                       // the request ran, but its response expired
	ResponseOmitted                  // the request ran, but its response wasn't stored
	OnlyCommitted                    // the request's own transaction committed, and nothing else is known
	ResponseUnreadable               // this program can't read the stored response
	InProgress                       // another call is running the key
	Pending                          // the call is unfinished, and continues without a retry
	OutcomeNotYetKnown               // the request may have run, and a retry may find out
	OutcomeUnknown                   // the request may have run, and someone has to find out
	StoreUnavailable                 // the store failed or is overloaded
	Interrupted                      // the run lost its lease or its transaction
)

// IsUnfinished reports whether the call has no outcome yet. Only those reasons concern a client when
// they come from a call inside its handler. KeyReused, for example, would be about the wrong key.
func (r Reason) IsUnfinished() bool {
	return r == InProgress || r == Pending || r == OutcomeNotYetKnown || r == OutcomeUnknown || r == StoreUnavailable || r == Interrupted
}

// Refusal is what a transport needs to know to respond in place of a handler.
type Refusal struct {
	Reason     Reason
	RetryAfter time.Duration // 0 if the client shouldn't be asked to retry
	NeedsLog   bool          // the server is at fault, and the response doesn't reveal the cause
}

// RetrySoon returns the refusal for a problem that's likely to pass, such as [StoreUnavailable].
func RetrySoon(r Reason) Refusal { return Refusal{Reason: r, RetryAfter: time.Second, NeedsLog: true} }

// RefusalFor decides what a client is told about an error from idem.
func RefusalFor(err error) Refusal {
	e, ok := errors.AsType[*idem.Error](err)
	if !ok {
		return Refusal{Reason: Failed, NeedsLog: true}
	}

	reason := reasonOf(e)
	if reason == StoreUnavailable || reason == Interrupted {
		refusal := RetrySoon(reason)
		// The operation logs an overload itself, because it can refuse thousands of calls each second.
		refusal.NeedsLog = !errors.Is(e, idem.ErrOverloaded)
		return refusal
	}
	return Refusal{Reason: reason, RetryAfter: e.RetryAfter, NeedsLog: reason == Misconfigured || reason == ResponseUnreadable}
}

func reasonOf(e *idem.Error) Reason {
	is := func(reason error) bool { return errors.Is(e.Reason, reason) }
	switch {
	case is(idem.ErrPending): // it also matches ErrInProgress
		return Pending
	case is(idem.ErrInProgress):
		return InProgress
	case is(idem.ErrOutcomeUnknown) && e.Final:
		return OutcomeUnknown
	case is(idem.ErrOutcomeUnknown):
		return OutcomeNotYetKnown
	case is(idem.ErrInvalidKey):
		return KeyInvalid
	case is(idem.ErrMismatch):
		return KeyReused
	case is(idem.ErrKeyExpired):
		return KeyExpired
	case is(idem.ErrResultOmitted) && errors.Is(e.Err, api.ErrOnlyCommitted):
		return OnlyCommitted
	case is(idem.ErrResultOmitted):
		return ResponseOmitted
	case is(idem.ErrUnreadable):
		return ResponseUnreadable
	case is(idem.ErrStore):
		return StoreUnavailable
	// Enlist returns ErrConfig to a retry loop that missed the reply to its commit, but the request
	// didn't fail, so the client must keep its key.
	case is(idem.ErrLeaseLost), errors.Is(e.Err, enlist.ErrAlreadyCommitted):
		return Interrupted
	}
	return Misconfigured
}
