package idemhttp

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/transports/internal/chain"
)

// routerState is the content of [Response].Router: the errors and the status that the adapter returns to its router in a replay.
type routerState struct {
	Errors    []storedError `json:"errors,omitempty"`
	Unwritten bool          `json:"unwritten,omitempty"` // the router writes the response, now and in each replay
	Status    int           `json:"status,omitempty"`    // see [chain.End]
	Rendered  bool          `json:"rendered,omitempty"`  // the response is the router's answer to the errors
}

// storedError is the stored form of a handler's error. If Status is not 0, the error has the router's own error type, such as
// echo.HTTPError. Otherwise Failure holds the error as the operation encodes it.
type storedError struct {
	Status   int    `json:"status,omitempty"`
	Message  string `json:"message,omitempty"`
	Sentinel bool   `json:"sentinel,omitempty"`
	Failure  []byte `json:"failure,omitempty"`
	Flags    uint64 `json:"flags,omitempty"`
}

// encodeRouterErrors returns the stored form of the errors that the router's handlers have reported. lossless reports whether a
// replay gets errors that the program cannot tell from the originals.
func (x *handlerRun) encodeRouterErrors() (stored []storedError, lossless bool) {
	lossless = true
	for _, e := range x.adapterLink.End.Errors {
		s, ok := x.encodeRouterError(e.Err)
		s.Flags = e.Flags
		stored = append(stored, s)
		lossless = lossless && ok && !e.Partial
	}
	return stored, lossless
}

func (x *handlerRun) encodeRouterError(err error) (stored storedError, lossless bool) {
	op, own := bridge.Of(x.op), x.adapterLink.Errors
	failure, named := op.EncodeFailure(err)
	if own == nil {
		return storedError{Failure: failure}, named
	}

	status := own.Status(err)
	if named && own.Status(op.DecodeFailure(failure)) == status {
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

// toError restores the error for a replay. routerErrors is nil if the router has no error type of its own.
func (s storedError) toError(op *idem.Operation, routerErrors chain.Errors) error {
	switch {
	case s.Status == 0:
		replayed := bridge.Of(op).DecodeFailure(s.Failure)
		if named := errors.Unwrap(replayed); named != nil && named.Error() == replayed.Error() {
			return named // routers and error handlers also compare errors with ==, and assert their types
		}
		return replayed
	case routerErrors == nil: // the error was stored by a process that uses a different router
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
	if err != nil { // cannot happen: s contains only strings, bytes and numbers
		panic(err)
	}
	return encoded
}

// passReplayToAdapter passes the stored status and errors of the first request to the router's adapter. It returns true if the router
// writes the response.
func (m *middleware) passReplayToAdapter(r *http.Request, res Response) (unwritten bool) {
	link := chain.From(r.Context())
	if link == nil {
		return false
	}
	link.End = chain.End{} // it may still describe a run that was rolled back
	var state routerState
	if len(res.Router) == 0 || json.Unmarshal(res.Router, &state) != nil {
		return false
	}

	link.End.Status = state.Status
	for _, stored := range state.Errors {
		link.End.Errors = append(link.End.Errors, chain.Error{Err: stored.toError(m.op, link.Errors), Flags: stored.Flags})
	}
	link.Answered = state.Rendered
	// The function of WithBeforeReplay may have changed the stored response.
	edited := len(res.Body) > 0 || len(state.Errors) == 0 && res.Status != cmp.Or(state.Status, http.StatusOK)
	if edited {
		link.End.Status = 0
	}
	return state.Unwritten && !edited
}
