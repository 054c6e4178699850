package idemsql

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

// stateError is an error from PostgreSQL.
type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

const (
	errDeadlock   = stateError("40P01")
	errDiskFull   = stateError("53100")
	errShutdown   = stateError("57P01")
	errConstraint = stateError("23505")
)

// promisesOf lists the driver errors that err matches, which tell the engine what may have changed.
func promisesOf(err error) (promises [4]bool) {
	for i, target := range []error{driver.ErrConflict, driver.ErrUnknown, driver.ErrBusy, driver.ErrTooLarge} {
		promises[i] = errors.Is(err, target)
	}
	return promises
}

func wantOnly(t *testing.T, cause, got, want error) {
	t.Helper()
	if got == nil || promisesOf(got) != promisesOf(want) {
		t.Errorf("%v: got %v, want an error that matches no driver error but %v", cause, got, want)
	}
}

func TestFailedCommitCountsAsRejectedOnlyIfTheDatabaseSaysSo(t *testing.T) {
	t.Parallel()
	db := &database{dialect: PostgreSQL.definition()}
	for cause, want := range map[error]error{
		errDeadlock:         driver.ErrConflict,
		sql.ErrTxDone:       driver.ErrConflict,
		errConstraint:       nil,
		stateError("ZZ001"): nil, // raised by a trigger
		errDiskFull:         driver.ErrUnknown,
		errShutdown:         driver.ErrUnknown,
		stateError("57014"): driver.ErrUnknown, // canceled
		io.EOF:              driver.ErrUnknown,
	} {
		wantOnly(t, cause, db.commitError(cause), want)
	}

	inProcess := &database{dialect: &dialect.Dialect{SingleWriter: true, KindOf: failure.Postgres}}
	wantOnly(t, errDiskFull, inProcess.commitError(errDiskFull), nil)
}

func TestFailedCompletionIsRepeatedOnlyIfAnotherAttemptCanSucceed(t *testing.T) {
	t.Parallel()
	db := &database{dialect: PostgreSQL.definition()}
	for cause, want := range map[error]error{
		errDeadlock:         driver.ErrConflict,
		io.EOF:              driver.ErrConflict,
		driver.ErrLost:      errIgnoredStatementFailure,
		stateError("25P02"): errIgnoredStatementFailure, // the transaction is aborted
		errConstraint:       errConstraint,
	} {
		if got := db.completionError(cause); !errors.Is(got, want) || promisesOf(got) != promisesOf(want) {
			t.Errorf("%v: got %v, want %v", cause, got, want)
		}
	}
}

func TestDatabaseErrorsMatchTheirDriverErrors(t *testing.T) {
	t.Parallel()
	db := &database{dialect: PostgreSQL.definition()}
	for cause, want := range map[error]error{errDiskFull: driver.ErrBusy, stateError("54000"): driver.ErrTooLarge, errConstraint: nil} {
		wantOnly(t, cause, db.wrapError("claim", cause), want)
	}
}

func TestUnconfirmedWriteNeverPromisesThatNothingChanged(t *testing.T) {
	t.Parallel()
	err := unconfirmedError{errors.Join(driver.ErrBusy, context.Canceled)}
	wantOnly(t, err.cause, err, driver.ErrUnknown)
	if !errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want it to match only its cause's context error", err)
	}
}

func TestWriteIsNotConfirmedIfItsRecordIsGoneOrOutOfReach(t *testing.T) {
	t.Parallel()
	db := scriptedDatabase(t, PostgreSQL.definition(), scriptdb.Script{"BEGIN": {}, "ROLLBACK": {}, "UPDATE": {}})
	p := claimOf(1)
	wantOnly(t, errRecordChanged, db.confirmReplicated(t.Context(), p.Key, p.Token), driver.ErrUnknown)

	testenv.Must(t, db.pool.handle.Close())
	wantOnly(t, sql.ErrConnDone, db.confirmReplicated(t.Context(), p.Key, p.Token), driver.ErrUnknown)
	testenv.WantMessage(t, testenv.ErrorOf(commitMarks{db}.IsCommitted(t.Context(), enlist.Mark{Key: p.Key})), "closed")
}
