package core

import (
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
)

// ErrOnlyCommitted is the cause of an idem.ErrResultOmitted whose function committed an enlisted
// transaction and left no outcome. It tells that case apart from a result that was too large to store.
var ErrOnlyCommitted error = onlyCommittedError{}

type onlyCommittedError struct{}

func (onlyCommittedError) Error() string {
	return "idem knows only that its transaction committed, so look up what it wrote"
}

// Traces implements [outcome.Traced], so that this marker isn't stored with a step's failure.
func (onlyCommittedError) Traces() outcome.Traces { return nil }

// ErrErrorResult represents the failure of an MCP tool that only sets IsError. Users can't declare
// this error, so idem treats it as permanent in a key's first run.
var ErrErrorResult = errors.New("the tool returned an error result")

// ErrStuckCall is wrapped by the error of a notice about a resumable call that keeps failing.
// idemotel counts these notices separately from the repeated failures of messages and jobs.
var ErrStuckCall = errors.New("the call is still unfinished")

// Carrier is an error that a transport uses to pass a handler's failure to package idem. idemotel
// unwraps it to name that failure.
type Carrier interface {
	// HandlerError returns the handler's failure.
	HandlerError() error
}

// Failure is a decoded failure. It has the fields of an idem.ReplayedError.
type Failure struct {
	Name, Message string
	Err           error // the errors that are registered as replayable, or nil
}

// EncodeFailure encodes err as the operation would store it. named reports whether the encoding
// includes an error that's registered as replayable.
func (op *Operation) EncodeFailure(err error) (stored []byte, named bool) {
	// If encoding fails, stored is a failure without details.
	stored, _, _ = op.Format.Failure(driver.Key{}, op.Codecs.Write, err, false)
	return stored, op.DecodeFailure(stored).Err != nil
}

// DecodeFailure reverses EncodeFailure. It returns an empty failure if stored is unreadable.
func (op *Operation) DecodeFailure(stored []byte) Failure {
	o, ok := op.open(driver.Key{}, stored)
	if !ok {
		return Failure{}
	}
	failure := Failure{Name: o.Name, Message: o.Text}
	if reader, ok := op.Codecs.Named(o.Codec); ok {
		_, failure.Err = op.Format.DecodeErrors(reader, o.Payload)
	}
	return failure
}
