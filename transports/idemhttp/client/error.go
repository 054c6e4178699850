package idemclient

import (
	"errors"
	"fmt"
)

// NoResponseError means that a request with a generated key received no response, so it may have taken
// effect. To try again later, pass Key to [ContextWithKey], because a new key would let it run twice.
//
// Limit such a request with its context, because a [net/http.Client] whose Timeout expires usually keeps
// only this error's text.
//
// If the transport gives up on a response instead, such as a 503, the key is in the header of that
// response's Request.
type NoResponseError struct {
	Key string
	Err error // why the last attempt failed
}

// Error implements the error interface.
func (e *NoResponseError) Error() string {
	return fmt.Sprintf("%v; the request may have taken effect, so retry it only with the idempotency key %s", e.Err, e.Key)
}

// Unwrap returns e.Err.
func (e *NoResponseError) Unwrap() error { return e.Err }

// Timeout reports whether e.Err is a timeout. [net/url.Error] asks only the error that it wraps directly.
func (e *NoResponseError) Timeout() bool {
	var cause interface{ Timeout() bool }
	return errors.As(e.Err, &cause) && cause.Timeout()
}

// Temporary is like [NoResponseError.Timeout], for the other method of [net.Error].
func (e *NoResponseError) Temporary() bool {
	var cause interface{ Temporary() bool }
	return errors.As(e.Err, &cause) && cause.Temporary()
}
