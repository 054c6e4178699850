package idemhttp

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/transportkit"
	"github.com/idem-go/idem/transports/internal/chain"
)

// routerState is stored in [Response].Router. It holds the errors and status that an adapter hands
// back to its router on a replay, so that earlier middleware sees what it saw the first time.
type routerState struct {
	Errors    []storedError `json:"errors,omitempty"`
	Unwritten bool          `json:"unwritten,omitempty"` // the router writes the response, both now and on each replay
	Status    int           `json:"status,omitempty"`    // see [chain.End]
	Rendered  bool          `json:"rendered,omitempty"`  // the stored response was rendered from Errors
}

// storedError is the stored form of a handler's error. If Status is nonzero, a replay recreates it
// as the router's own error type, such as echo.HTTPError. Otherwise, Failure holds the error as the
// operation encoded it.
type storedError struct {
	Status   int    `json:"status,omitempty"`
	Message  string `json:"message,omitempty"`
	Sentinel bool   `json:"sentinel,omitempty"`
	Failure  []byte `json:"failure,omitempty"`
	Flags    uint64 `json:"flags,omitempty"`
}

// encodeErrors converts the handlers' errors to their stored form. lossless reports whether a
// replay can restore all of them well enough that the application can't tell the difference.
func (a adapter) encodeErrors(op *idem.Operation) (stored []storedError, lossless bool) {
	lossless = true
	for _, e := range a.link.End.Errors {
		s, ok := a.encodeError(op, e.Err)
		s.Flags = e.Flags
		stored = append(stored, s)
		lossless = lossless && ok && !e.Partial
	}
	return stored, lossless
}

func (a adapter) encodeError(op *idem.Operation, err error) (stored storedError, lossless bool) {
	own := a.link.Errors
	failure, named := transportkit.EncodeFailure(core.Of(op), err)
	if own == nil {
		return storedError{Failure: failure}, named
	}

	status := own.Status(err)
	if named && own.Status(decodeFailure(op, failure)) == status {
		return storedError{Failure: failure}, true
	}
	if slices.Contains(own.Sentinels(), err) {
		return storedError{Status: status, Sentinel: true}, true
	}
	if message, ok := own.Message(err); ok && status != 0 {
		return storedError{Status: status, Message: message}, true
	}
	return storedError{Failure: failure}, false
}

func decodeFailure(op *idem.Operation, stored []byte) error {
	failure := transportkit.DecodeFailure(core.Of(op), stored)
	return &idem.ReplayedError{Name: failure.Name, Message: failure.Message, Err: failure.Err}
}

// toError restores the error for a replay. routerErrors is nil if the router has no error type of
// its own.
func (s storedError) toError(op *idem.Operation, routerErrors chain.Errors) error {
	switch {
	case s.Status == 0:
		replayed := decodeFailure(op, s.Failure)
		if named := errors.Unwrap(replayed); named != nil && named.Error() == replayed.Error() {
			// Return the registered error itself, because routers and error handlers use == and
			// type assertions, which don't unwrap.
			return named
		}
		return replayed
	case routerErrors == nil: // stored by a process that uses a different router
		return errors.New(cmp.Or(s.Message, http.StatusText(s.Status)))
	case s.Sentinel:
		for _, sentinel := range routerErrors.Sentinels() {
			if routerErrors.Status(sentinel) == s.Status {
				return sentinel
			}
		}
		return routerErrors.New(s.Status, http.StatusText(s.Status))
	}
	return routerErrors.New(s.Status, s.Message)
}

func (s routerState) encode() []byte {
	if len(s.Errors) == 0 && !s.Unwritten {
		return nil
	}
	encoded, err := json.Marshal(s)
	if err != nil { // can't happen, because s contains only strings, bytes, and numbers
		panic(err)
	}
	return encoded
}

func (a adapter) withdrawResponse(x *handlerRun, stored Response) error {
	a.markAnswered()
	if !x.rerunForbidden {
		return nil
	}
	// gin and Fiber keep what their chain did in the run that was rolled back, so a stored error could
	// be sent as a 200, or that run's error in place of a success.
	var state routerState
	_ = json.Unmarshal(stored.Router, &state) // most responses have none
	if len(state.Errors) > 0 || a.link.CollectsErrors && a.link.End.Err() != nil {
		return errCannotRerunHandler
	}
	return nil
}

func (a adapter) replay(op *idem.Operation, res Response) (responds bool) {
	// Clear anything left by a run that was rolled back.
	a.link.End = chain.End{}
	var state routerState
	if len(res.Router) == 0 || json.Unmarshal(res.Router, &state) != nil {
		return false
	}

	a.link.End.Status = state.Status
	for _, stored := range state.Errors {
		a.link.End.Errors = append(a.link.End.Errors, chain.Error{Err: stored.toError(op, a.link.Errors), Flags: stored.Flags})
	}
	a.link.Answered = state.Rendered
	// If WithRedact added a body, or changed the status of a response without errors, send its
	// version instead of having the router respond.
	edited := len(res.Body) > 0 || len(state.Errors) == 0 && res.Status != cmp.Or(state.Status, http.StatusOK)
	if edited {
		a.link.End.Status = 0
	}
	return state.Unwritten && !edited
}
