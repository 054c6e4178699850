package idemsql

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
)

// A write escapes if the database has rolled back the transaction of a running function, and no commitGuard keeps the
// write from being committed. A transaction that the application has begun has no guard, because the store could not
// remove it from a connection that database/sql returns to the pool.

// escapedError says that writes may have escaped.
type escapedError struct{}

func (escapedError) Error() string {
	return "the database ended the transaction, but the function went on, and its later writes may be committed: " +
		"return the errors of your statements at once"
}

// Is makes errors.Is return true for [driver.ErrCommitted].
func (escapedError) Is(target error) bool { return target == driver.ErrCommitted }

// blockEscaped marks the outcome as unknown, so that a retry does not repeat writes that have escaped. It returns the
// error for the call, which has failed with cause.
func (s session) blockEscaped(ctx context.Context, p *driver.ClaimParams, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWait)
	defer cancel()

	claim, err := s.claim(ctx, p, s.claimArgs(p), nil)
	if err == nil && claim.Decision == driver.DecisionClaimed {
		_, err = s.complete(ctx, unknownOutcome(p))
	}
	if err != nil {
		cause = errors.Join(cause, fmt.Errorf("the key could not be blocked: %w", err))
	}

	if cause == nil || errors.Is(cause, errHidden) {
		return escapedError{}
	}
	return fmt.Errorf("%w: %w", escapedError{}, cause)
}

// wentOn reports whether writes of a function that has failed with cause may have escaped, should t turn out to be
// rolled back. The databases only tell how the last statement has ended, and a closed connection tells nothing.
func (s session) wentOn(ctx context.Context, t *transaction, cause error) bool {
	switch {
	case s.dialect.guard == nil, t.guarded:
		return false
	case errors.Is(cause, errHidden):
		return true
	case s.dialect.singleWriter:
		return sqliteWentOn(ctx, s.tx)
	}
	return mysqlWentOn(ctx, s.tx, t.joined.Load() || t.scheduled.Load() > 0 || errors.Is(cause, driver.ErrConflict))
}

// sqliteWentOn reports whether the last write of the connection has changed a row. One that causes a rollback has not.
func sqliteWentOn(ctx context.Context, tx NativeTx) bool {
	wentOn := false
	err := tx.Query(ctx, "SELECT changes() > 0", nil, func(scan func(...any) error) error { return scan(&wentOn) })
	return err == nil && wentOn
}

// mysqlRollbacks are the errors with which MySQL and MariaDB can roll back a whole transaction: snapshot isolation, a
// lock wait timeout, too many locks, a deadlock, NOWAIT, and a conflict in Group Replication.
var mysqlRollbacks = []int{1020, 1205, 1206, 1213, 3572, 1180, 3101}

const mysqlNoSavepoint = 1305

// mysqlWentOn reports whether the last statement of the connection is not the one that caused a rollback.
// unwinds means that a failed rollback to a savepoint may follow that statement.
func mysqlWentOn(ctx context.Context, tx NativeTx, unwinds bool) bool {
	wentOn := true
	err := tx.Query(ctx, "SHOW ERRORS", nil, func(scan func(...any) error) error {
		var level, message string
		var code int
		err := scan(&level, &code, &message)
		if slices.Contains(mysqlRollbacks, code) || unwinds && code == mysqlNoSavepoint {
			wentOn = false
		}
		return err
	})
	return err == nil && wentOn
}
