package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
)

// Reason says why a call has no result to return.
type Reason uint8

// The reasons.
const (
	InProgress     Reason = iota + 1 // another call is running the key
	OutcomeUnknown                   // the function may have run, and its outcome is not stored
	StoreFailed                      // the function did not run, or its transaction was rolled back
	LeaseLost                        // the lease ended while the function ran
	Unreadable                       // the record was written by another version, or is damaged
	Misuse                           // the program has a mistake
)

// Problem says why a call has no result to return. [Task.Error] turns it into the error for the
// caller.
type Problem struct { //nolint:errname // Execute turns it into another error
	Reason     Reason
	Detail     string
	Err        error
	RetryAfter time.Duration      // 0: no hint, or the hint is derived from Record
	Final      bool               // OutcomeUnknown: the outcome stays unknown until somebody records it
	Record     driver.ClaimResult // InProgress: describes the other call, as far as it is known
}

// Error implements the error interface, so that functions of this package can return a Problem as
// their error.
func (p *Problem) Error() string { return p.Detail }

// StoreProblem turns an error of the driver into the problem of the call.
func StoreProblem(ctx context.Context, err error) *Problem {
	switch {
	case isAnyError(err, driver.ErrCorrupt, driver.ErrNewerFormat):
		return &Problem{Reason: Unreadable, Err: err}
	case isAnyError(err, driver.ErrNested, driver.ErrInvalid):
		return &Problem{Reason: Misuse, Err: err}
	case ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return &Problem{Reason: StoreFailed, Err: err}
}

// contextEndedProblem returns the problem of a call whose context has ended.
func contextEndedProblem(ctx context.Context, reason Reason, detail string) *Problem {
	err := ctx.Err()
	if cause := context.Cause(ctx); cause != err { //nolint:errorlint // the very value
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return &Problem{Reason: reason, Detail: detail, Err: err}
}

func isAnyError(err error, targets ...error) bool {
	for _, t := range targets {
		if errors.Is(err, t) {
			return true
		}
	}
	return false
}
