package idem

import (
	"errors"

	"github.com/idem-go/idem/internal/format/outcome"
)

// This file has the errors that an [Error] or a notice may wrap. Steps store a hash of each one's type, so
// don't rename the types or move them out of this package.

// ErrInvalidInput means that no retry of an UntilDone call's input can succeed.
var ErrInvalidInput = errors.New("idem: the input is invalid")

// invalidInputError makes a cause match idem.ErrInvalidInput, and keeps its message.
type invalidInputError struct{ cause error }

func (e invalidInputError) Error() string   { return e.cause.Error() }
func (e invalidInputError) Unwrap() []error { return []error{ErrInvalidInput, e.cause} }

// InvalidInput returns an error that has the message of cause, and also matches [ErrInvalidInput].
func InvalidInput(cause error) error { return invalidInputError{cause} }

// largeInputError says which limit an input exceeds.
type largeInputError string

func (e largeInputError) Error() string { return string(e) }

// LargeInput returns the error for an input that's too large to store.
func LargeInput(text string) error { return largeInputError(text) }

// IsLargeInput reports whether err wraps an error from [LargeInput].
func IsLargeInput(err error) bool {
	_, ok := errors.AsType[largeInputError](err)
	return ok
}

// tracedError lets [errors.Is] match a step's stored failure against the errors that the original
// wrapped, even unregistered ones. A later run needs that to take the same branch as the first.
type tracedError struct {
	err    error
	traces outcome.Traces
}

func (e *tracedError) Error() string { return e.err.Error() }

func (e *tracedError) Unwrap() error { return e.err }

func (e *tracedError) Is(target error) bool { return e.traces.Has(target) }

func (e *tracedError) Traces() outcome.Traces { return e.traces }

// WithTraces makes a step's replayed failure match the errors that the original wrapped.
func WithTraces(replayed error, traces outcome.Traces) error { return &tracedError{replayed, traces} }

// ErrOnlyCommitted is the cause of an idem.ErrResultOmitted whose function committed an enlisted
// transaction and left no outcome. It tells that case apart from a result that was too large to store.
var ErrOnlyCommitted error = onlyCommittedError{}

type onlyCommittedError struct{}

func (onlyCommittedError) Error() string {
	return "idem knows only that its transaction committed, so look up what it wrote"
}

// Traces implements [outcome.Traced], so that this marker isn't stored with a step's failure.
func (onlyCommittedError) Traces() outcome.Traces { return nil }

// ErrOtherRequest is the cause of a step's idem.ErrMismatch, which means that a request with a
// different fingerprint already finished the step. It's never stored as the key's outcome, so that
// a retry of that other request can still succeed.
var ErrOtherRequest = errors.New("a different request with this key already finished the step (that request can still be retried); " +
	"use a new key for each new request, but never for a retry, which would repeat every step")

// ErrErrorResult represents the failure of an MCP tool that only sets IsError. Users can't declare
// this error, so idem treats it as permanent in a key's first run.
var ErrErrorResult = errors.New("the tool returned an error result")

// ErrStuckCall is wrapped by the error of a notice about a resumable call that keeps failing.
// idemotel counts these notices separately from the repeated failures of messages and jobs.
var ErrStuckCall = errors.New("the call is still unfinished")

// Carrier is an error that a transport uses to pass a handler's failure to a call. idemotel
// unwraps it to name that failure.
type Carrier interface {
	// HandlerError returns the handler's failure.
	HandlerError() error
}
