package errs

import "errors"

// DeclinedError reports that a commit failed for a reason that the function specified in advance,
// such as a DynamoDB condition. Nothing was committed, and the engine continues as if the function
// had returned Err. A driver has to mark such an error, because nothing else distinguishes it from
// one of the database's own.
type DeclinedError struct{ Err error }

func (e *DeclinedError) Error() string { return e.Err.Error() }
func (e *DeclinedError) Unwrap() error { return e.Err }

// ErrResent marks a failed commit that the driver already retried as often as is useful. The engine
// doesn't run the function again, because that would multiply the requests.
var ErrResent = errors.New("the commit was already retried")

// ErrInvalidCommit marks a commit that the store rejected because of what the function wrote. In
// SQL, the function's own statement would have failed.
var ErrInvalidCommit = errors.New("the transaction is invalid")
