package idemsql

import (
	"context"
	"errors"
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row"
)

// A write escapes if the database has rolled back the transaction of a running function, and no dialect.Guard keeps the
// write from being committed. A transaction that the application has begun has no guard, because the store could not
// remove it from a connection that database/sql returns to the pool.

// escapedError means that the database ended the transaction while the function ran, so the function's later writes may have been
// committed outside it.
type escapedError struct{}

func (escapedError) Error() string {
	return "the database ended the transaction, but the function went on, and its later writes may be committed: " +
		"return the errors of your statements at once"
}

// Is makes errors.Is return true for [driver.ErrCommitted].
func (escapedError) Is(target error) bool { return target == driver.ErrCommitted }

// blockKeyAfterEscapedWrites marks the outcome as unknown, so that a retry does not repeat writes that have escaped. It returns the
// error for the call, which has failed with cause.
func (s executor) blockKeyAfterEscapedWrites(ctx context.Context, p *driver.ClaimParams, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), minCommitTimeout)
	defer cancel()

	claim, err := s.claim(ctx, p, row.ClaimArgs(p, s.dialect.Unit), nil)
	if err == nil && claim.Decision == driver.DecisionClaimed {
		_, err = s.complete(ctx, unknownOutcomeParams(p))
	}
	if err != nil && errors.Is(cause, errIgnoredStatementFailure) {
		// Add only the text. If err matched driver.ErrUnknown, the engine would assume that an outcome may be stored.
		return fmt.Errorf("%w: the key could not be blocked: %s", escapedError{}, err.Error())
	}
	if err != nil {
		cause = errors.Join(cause, fmt.Errorf("the key could not be blocked: %w", err))
	}

	if cause == nil || errors.Is(cause, errIgnoredStatementFailure) {
		return escapedError{}
	}
	return fmt.Errorf("%w: %w", escapedError{}, cause)
}

// mayHaveWrittenAfterRollback reports whether a function that failed with cause may have sent writes after the database rolled back
// t. Those writes would have been committed outside the transaction.
func (s executor) mayHaveWrittenAfterRollback(ctx context.Context, t *txContext, cause error) bool {
	switch {
	case s.dialect.NewGuard == nil, t.hasGuard:
		return false
	case errors.Is(cause, errIgnoredStatementFailure):
		return true
	}
	return s.dialect.WroteAfterRollback(ctx, s.tx, t.joinedByNestedCall.Load() || t.scheduledJobCount.Load() > 0 || errors.Is(cause, driver.ErrConflict))
}
