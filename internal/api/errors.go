package idem

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// These are the reasons of an [Error].
var (
	ErrInProgress     = error(reason("another call is running this key"))
	ErrPending        = error(pendingReason{})
	ErrOutcomeUnknown = error(reason("the outcome is unknown"))
	ErrMismatch       = error(reason("the key was used for another request"))
	ErrKeyExpired     = error(reason("the function has run, and its outcome is no longer kept"))
	ErrResultOmitted  = error(reason("the function has succeeded, and its result was not kept"))
	ErrUnreadable     = error(reason("the stored outcome cannot be read"))
	ErrLeaseLost      = error(reason("the lease was lost"))
	ErrStore          = error(reason("the call was not completed"))
	ErrInvalidKey     = error(reason("invalid key"))
	ErrConfig         = error(reason("invalid use or configuration"))
	ErrNoRecord       = error(reason("no call with this key is recorded"))
)

// reason is the type of the sentinels above. Steps store a hash of an error's type and message, so
// don't rename this type, change its prefix, or reword ErrMismatch, ErrKeyExpired, or
// ErrResultOmitted.
type reason string

func (r reason) Error() string { return "idem: " + string(r) }

// pendingReason is the type of idem.ErrPending. It wraps ErrInProgress, so that code that knows only the
// older reasons asks for a retry.
type pendingReason struct{} //nolint:errname // named after the type of the other reasons

const pendingText = "the call is pending, and Resume continues it"

func (pendingReason) Error() string { return "idem: " + pendingText }
func (pendingReason) Unwrap() error { return ErrInProgress }

const maxKeyBytesInError = 64

// Error explains why a call has no result. Users read about its fields under idem.Error.
type Error struct {
	Reason     error         // why there is no result: ErrInProgress, ErrStore, …
	Operation  Alias         // empty if no operation was found
	Key        string        // as given to the call
	RetryAfter time.Duration // when to retry, or 0 if unknown

	// LeaseLeft and the next four fields describe the key's latest run, which has no outcome yet.
	// They're set when the reason is ErrInProgress or ErrOutcomeUnknown, and are zero if nothing is
	// known about that run.
	LeaseLeft time.Duration // how long the run's lease lasts unless it's renewed
	Final     bool          // retrying won't help until you record the outcome
	Since     time.Time     // when the run began, by the store's clock; the first run, after a rerun window
	Attempt   int           // the run's number, starting at 1
	Owner     string        // the process that started the run; see WithOwner

	Detail string // more about the reason, or what to do
	Err    error  // the cause; may be nil
}

// Error returns a message containing the operation, the quoted key (truncated to 64 bytes), the
// reason, the owner, the detail, the cause, and when to retry. It omits the reason idem.ErrConfig if
// there's a detail or a cause. The wording may change, so use [errors.Is] to check the reason.
func (e *Error) Error() string {
	parts := []string{"idem"}
	switch {
	case e.Operation != "" && e.Key != "":
		parts = append(parts, string(e.Operation)+" "+QuoteTruncated(e.Key))
	case e.Operation != "":
		parts = append(parts, string(e.Operation))
	case e.Key != "":
		parts = append(parts, QuoteTruncated(e.Key))
	}

	var details []string
	if e.Detail != "" {
		details = append(details, e.Detail)
	}
	if e.Err != nil {
		// Skip a cause that the detail already ends with.
		if cause := e.Err.Error(); !strings.HasSuffix(e.Detail, cause) {
			details = append(details, cause)
		}
	}

	switch {
	// The usual wording would claim that the function succeeded.
	case errors.Is(e.Reason, ErrResultOmitted) && errors.Is(e.Err, ErrOnlyCommitted):
		parts = append(parts, "the function already ran")
	case e.Owner != "":
		parts = append(parts, describeReason(e.Reason)+" (owner: "+e.Owner+")")
	case !errors.Is(e.Reason, ErrConfig) || len(details) == 0:
		parts = append(parts, describeReason(e.Reason))
	}

	message := strings.Join(append(parts, details...), ": ")
	if e.RetryAfter > 0 {
		message += "; retry in " + roundForHumans(e.RetryAfter).String()
	}
	return message
}

// describeReason returns the reason's message without its prefix. Steps store a hash of some
// reasons' own messages, which therefore can't be reworded, so their better wording is here.
func describeReason(err error) string {
	r, ok := errors.AsType[reason](err)
	switch {
	case !ok:
		return fmt.Sprint(err)
	case errors.Is(err, ErrPending):
		return pendingText
	case errors.Is(r, ErrKeyExpired):
		return "the function already ran, but its outcome expired"
	case errors.Is(r, ErrResultOmitted):
		return "the function succeeded, but its result was not stored"
	default:
		return string(r)
	}
}

// Unwrap returns the reason and the cause.
func (e *Error) Unwrap() []error {
	if e.Err == nil {
		return []error{e.Reason}
	}
	return []error{e.Reason, e.Err}
}

// Retryable reports whether the same call might succeed later without manual intervention.
func (e *Error) Retryable() bool {
	return errors.Is(e.Reason, ErrInProgress) || errors.Is(e.Reason, ErrStore) || errors.Is(e.Reason, ErrLeaseLost) ||
		errors.Is(e.Reason, ErrOutcomeUnknown) && !e.Final
}

// ReplayedError is the stored failure of an earlier run. Users read about its fields under
// idem.ReplayedError.
type ReplayedError struct {
	Name    string    // the name given to Replayable or ReplayableSentinel, otherwise the Go type, such as "*fs.PathError"; may be empty
	Message string    // the original error's message, or empty if it wasn't stored (see WithoutErrorText)
	At      time.Time // when the failure was stored, by the store's clock
	Err     error     // the registered errors in the original that could be stored and decoded, if any
}

// Error returns the original error's message. If the message wasn't stored, it falls back to Err's
// message, and then to a generic one.
func (e *ReplayedError) Error() string {
	switch {
	case e.Message != "":
		return e.Message
	case e.Err != nil:
		return e.Err.Error()
	case e.Name != "":
		return "idem: an earlier run failed: " + e.Name
	}
	return "idem: an earlier run failed"
}

// Unwrap returns Err.
func (e *ReplayedError) Unwrap() error { return e.Err }

// ConfigError returns an [*Error] whose Reason is idem.ErrConfig. %w works as in [fmt.Errorf].
func ConfigError(op Alias, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Reason: ErrConfig, Operation: op, Detail: err.Error(), Err: errors.Unwrap(err)}
}

// QuoteTruncated quotes the beginning of a key or a name for an error's message.
func QuoteTruncated(s string) string {
	if len(s) <= maxKeyBytesInError {
		return strconv.Quote(s)
	}
	return strconv.Quote(s[:maxKeyBytesInError]) + "…"
}

// roundForHumans shortens a delay for an error message. It rounds up, so that a caller who waits
// that long isn't early.
func roundForHumans(d time.Duration) time.Duration {
	unit := time.Millisecond
	if d >= time.Second {
		unit = time.Second
	}
	if d > driver.RetainForever-unit {
		return d
	}
	return (d + unit - 1).Truncate(unit)
}
