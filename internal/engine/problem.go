package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/level"
)

// Reason identifies why a call has no result.
type Reason uint8

// Each reason corresponds to one of package idem's errors.
const (
	InProgress     Reason = iota + 1 // another call is running the key
	OutcomeUnknown                   // the function may have run, and its outcome is not stored
	StoreFailed                      // the function did not run, or its transaction was rolled back
	LeaseLost                        // the lease ended while the function ran
	Unreadable                       // the record was written by another version, or is damaged
	Misuse                           // the program has a mistake
)

// Problem describes why a call has no result. The engine can't import package idem's error types,
// so [Reporter.Error] converts it for the caller.
type Problem struct { //nolint:errname // Execute turns it into another error
	Reason     Reason
	Detail     string
	Err        error
	RetryAfter time.Duration      // 0: no hint, or the hint is derived from Record
	Final      bool               // OutcomeUnknown: the outcome stays unknown until somebody records it
	IsManual   bool               // OutcomeUnknown: no run can finish the request, so an operator has to
	Record     driver.ClaimResult // InProgress: describes the other call, as far as it is known
}

// Error lets this package's functions return a Problem as an error.
func (p *Problem) Error() string { return p.Detail }

// StoreProblem classifies a driver's error. If ctx is done, it makes sure that the caller can find
// the context's error in the result, since drivers don't always wrap it.
func StoreProblem(ctx context.Context, err error) *Problem {
	_, lacksPart := errors.AsType[*level.MissingError](err)
	switch {
	case isAnyError(err, driver.ErrCorrupt, driver.ErrNewerFormat):
		return &Problem{Reason: Unreadable, Err: err}
	case lacksPart, isAnyError(err, driver.ErrNested, driver.ErrInvalid):
		return &Problem{Reason: Misuse, Err: err}
	case ctx.Err() != nil && !errors.Is(err, ctx.Err()):
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return &Problem{Reason: StoreFailed, Err: err}
}

// contextEndedProblem wraps both the context's error and its cause, so that errors.Is matches
// either.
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
