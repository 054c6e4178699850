package engine_test

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// onlyRecordReadable fails every read but that of pay-42's own record.
type onlyRecordReadable struct{ olderDriver }

func (onlyRecordReadable) Steps(context.Context, driver.StepsParams) (driver.StepsResult, error) {
	return driver.StepsResult{}, spy.ErrCut
}

func (d onlyRecordReadable) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	if p.Key.ID != "pay-42" {
		return driver.InspectResult{}, spy.ErrCut
	}
	return d.olderDriver.Inspect(ctx, p)
}

func TestFindingDoesNotDependOnAReadThatCannotChangeIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		operations := func(lacks driver.Features, opts ...idem.OperationOption) (service, operator *idem.Operation) {
			store := olderDriver{spy.New(t), lacks}
			return operationOn(t, store, idem.AtLeastOnce, opts...), operationOn(t, onlyRecordReadable{store}, idem.AtLeastOnce, opts...)
		}
		correct := func(op *idem.Operation, o idem.Outcome) error {
			return op.Correct(t.Context(), "pay-42", o, idem.IfUnchanged(recordOf(t, op)))
		}

		service, operator := operations(0)
		wantMatch(t, call(t.Context(), service, func(context.Context) error {
			wantError(t, correct(operator, idem.NotRun()), idem.ErrInProgress)
			return io.EOF
		}), io.EOF)
		wantMatch(t, correct(operator, idem.Succeeded(1)), nil)

		service, operator = operations(0, idem.WithRetention(time.Hour), idem.WithTombstone(24*time.Hour))
		testenv.Must(t, call(t.Context(), service, succeed))
		time.Sleep(2 * time.Hour)
		wantEqual(t, "state", recordOf(t, operator).State, driver.StateExpired)
		wantMatch(t, correct(operator, idem.NotRun()), nil)

		service, operator = operations(driver.FeatureCorrect, idem.WithFailurePolicy(idem.PolicyHold))
		wantMatch(t, call(t.Context(), service, returning(context.DeadlineExceeded)), context.DeadlineExceeded)
		wantMatch(t, operator.Resolve(t.Context(), "pay-42", idem.NotRun()), nil)
	})
}

// visibleMarks answers an operator's lookup with err, and never with a mark, as after a purge.
type visibleMarks struct {
	commitMarks

	err error
}

func (m *visibleMarks) IsVisible(context.Context, enlist.Mark) (bool, error) { return false, m.err }

func TestNotRunOnAMissingOrRunningKeyIsRefusedWithoutLookingForACommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := operationOn(t, withTraits{spy.New(t), traits.NewHolder(traits.Traits{CommitMarks: &visibleMarks{err: spy.ErrCut}})}, idem.AtLeastOnce)
		testenv.WantMessage(t, op.Resolve(t.Context(), "pay-42", idem.NotRun()), "no record found")
		testenv.Must(t, call(t.Context(), op, func(context.Context) error {
			wantError(t, op.Resolve(t.Context(), "pay-42", idem.NotRun()), idem.ErrInProgress)
			return nil
		}))
	})
}

func TestOnlyCorrectIsToldThatAStoredCommitContradictsNotRun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := enlisting(t, &visibleMarks{taken: true})
		wantError(t, call(t.Context(), op, enlistNewTransaction), idem.ErrLeaseLost)

		testenv.WantMessage(t, op.Resolve(t.Context(), "pay-42", idem.NotRun()), "someone may have settled it already")
		testenv.WantMessage(t, op.Correct(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(recordOf(t, op))), "transaction committed")
	})
}

func TestCorrectionThatLostToAnotherDoesNotBlameARun(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtLeastOnce)
		testenv.Must(t, call(t.Context(), op, succeed))
		unchanged := idem.IfUnchanged(recordOf(t, op))
		time.Sleep(time.Minute)

		testenv.Must(t, op.Correct(t.Context(), "pay-42", idem.Succeeded(1), unchanged))
		testenv.WantMessage(t, op.Correct(t.Context(), "pay-42", idem.Failed(errors.New("declined")), unchanged), "its fence is now")
	})
}
