// Package chain passes information about a request between the adapter of a router and package idemhttp, where an
// http.ResponseWriter cannot carry it. A chain is the router's sequence of middlewares and handlers for a request.
package chain

import (
	"context"
	"net/http"
)

// Link connects an adapter with the middleware, for one request.
type Link struct {
	// Errors inspects and creates the router's own errors. It is nil if the router has none.
	Errors Errors
	// Render writes to w the response of the router's central error handler for err, and leaves the response of the request as
	// it is. It is nil if the router has no such handler.
	Render func(w http.ResponseWriter, err error)
	// CollectsErrors is true if the router keeps a list of errors for earlier middleware, and the adapter adds the error of a
	// declined commit to it.
	CollectsErrors bool

	// End is set by the adapter when the rest of the chain has returned, and by the middleware when it replays.
	End End
	// Answered is set by the middleware if it has written a response that the router must not add to, although
	// End has errors.
	Answered bool
}

// End says how the rest of a chain has ended.
type End struct {
	Errors []Error // the errors that are returned to the router; the last one decides the response
	Notes  bool    // the errors were only recorded for logging, and the request has succeeded
	Status int     // a status that the router has been given, and has not written yet; 0: none
	Fate   Fate

	// Declined is true if the chain succeeded and the error comes from its commit. The router must drop the chain's response.
	Declined bool
}

// Err returns the last of the errors, or nil.
func (e End) Err() error {
	if len(e.Errors) == 0 {
		return nil
	}
	return e.Errors[len(e.Errors)-1].Err
}

// Returned returns the [End.Errors] of a chain that has returned err.
func Returned(err error) []Error {
	if err == nil {
		return nil
	}
	return []Error{{Err: err}}
}

// Error is an error of a handler.
type Error struct {
	Err     error
	Flags   uint64 // the flags that the router keeps with Err, such as gin's ErrorType
	Partial bool   // the router keeps further data with Err, which is not stored
}

// Fate says who has produced the response: the handler, the router or a timeout middleware.
type Fate uint8

// The fates.
const (
	Handled   Fate = iota // the handler has produced the response
	Unrouted              // no route matches, so a 404 or 405 is the router's
	Abandoned             // a timeout middleware has responded, and the handler is still running
	Lost                  // the handler has finished, but a timeout middleware has made its response unusable
)

// Errors inspects and creates the errors with which a router's handlers state a status.
type Errors interface {
	// Status returns the status that err, or an error in it, states. It returns 0 if there is none.
	Status(err error) int
	// Message returns the message of an error that New can recreate.
	Message(err error) (message string, ok bool)
	// New returns an error with a status and a message.
	New(status int, message string) error
	// Sentinels returns variables of the router that programs compare errors with.
	Sentinels() []error
}

// Key is the key of the *[Link] in the context of a request.
type Key struct{}

// From returns the link in ctx, or nil.
func From(ctx context.Context) *Link {
	link, _ := ctx.Value(Key{}).(*Link)
	return link
}

// Discard is an [http.ResponseWriter] that discards what is written to it.
type Discard http.Header

// Header implements [http.ResponseWriter].
func (d Discard) Header() http.Header { return http.Header(d) }

// WriteHeader implements [http.ResponseWriter].
func (Discard) WriteHeader(int) {}

// Write implements [http.ResponseWriter].
func (Discard) Write(p []byte) (int, error) { return len(p), nil }

// Flush implements [http.Flusher].
func (Discard) Flush() {}
