package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestClassifiersAreAskedInOrder(t *testing.T) {
	t.Parallel()
	say := func(kind idem.FailureKind) idem.ClassifierFunc {
		return func(error) idem.FailureKind { return kind }
	}
	rows := []struct {
		name            string
		call, operation idem.FailureKind
		err             error
		want            driver.State
	}{
		{"the call's is asked first", idem.KindInfrastructure, idem.KindDomain, errDeclined, driver.StateReleased},
		{"then the operation's", idem.KindUnknown, idem.KindInfrastructure, errDeclined, driver.StateReleased},
		{"then the default", idem.KindUnknown, idem.KindUnknown, errDeclined, driver.StateCompleted},
		{"an unknown kind asks the next", idem.FailureKind(0), idem.KindDomain, context.Canceled, driver.StateCompleted},
	}
	for _, row := range rows {
		op := lenientOperation(t, idem.AtLeastOnce, idem.WithClassifier(say(row.operation)))
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return row.err },
			idem.On(op), idem.WithClassifier(say(row.call)))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != row.want {
			t.Errorf("%s: the record is %v, want %v", row.name, rec.State, row.want)
		}
	}
}

type retryable bool

func (retryable) Error() string     { return "retryable" }
func (r retryable) Retryable() bool { return bool(r) }

func TestDefaultClassifierTellsTransientFromPermanentFailures(t *testing.T) {
	t.Parallel()
	_, refused := (&net.Dialer{}).DialContext(t.Context(), "tcp", "127.0.0.1:1")
	transient := []error{
		context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded, net.ErrClosed, io.ErrUnexpectedEOF,
		io.ErrClosedPipe, idem.ErrLeaseLost, retryable(true), refused, &net.DNSError{Err: "no such host"},
		&idem.Error{Reason: idem.ErrInProgress}, &idem.Error{Reason: idem.ErrStore},
		&idem.Error{Reason: idem.ErrOutcomeUnknown}, &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: true}, io.EOF,
	}
	permanent := []error{
		errDeclined, retryable(false),
		&idem.Error{Reason: idem.ErrMismatch}, &idem.ReplayedError{Message: "declined"},
	}
	for want, errs := range map[driver.State][]error{driver.StateReleased: transient, driver.StateCompleted: permanent} {
		for _, err := range errs {
			for _, wrapped := range []error{err, fmt.Errorf("pay: %w", err), errors.Join(errors.New("other"), err)} {
				op := lenientOperation(t, idem.AtLeastOnce)
				_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return wrapped }, idem.On(op))
				if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != want {
					t.Errorf("%T %v: the record is %v, want %v", err, wrapped, rec.State, want)
				}
			}
		}
	}
}

func TestMistakesOfTheProgramAreNeverStoredAsOutcome(t *testing.T) {
	t.Parallel()
	transfers := newOperation(t, idem.AtMostOnce)
	_ = idem.Do(t.Context(), "unknown", func(context.Context) error { return context.DeadlineExceeded }, idem.On(transfers))
	nothing := func(context.Context) error { return nil }
	useTx := idemsql.InTx(func(context.Context, *sqlx.Tx) (int, error) { return 0, nil })
	mistakes := map[string]func(ctx context.Context) error{
		"an unknown alias":         func(ctx context.Context) error { return idem.Do(ctx, "mail-42", nothing, idem.Alias("mials")) },
		"a blank key":              func(ctx context.Context) error { return idem.Do(ctx, " ", nothing, idem.On(transfers)) },
		"a key inside its own run": nil,
		"InTx in a lease":          func(ctx context.Context) error { return testenv.ErrorOf(useTx(ctx)) },
		"a blank step":             func(ctx context.Context) error { return testenv.ErrorOf(idem.Step(ctx, "", useTx)) },
		"a nested unknown outcome": func(ctx context.Context) error { return idem.Do(ctx, "unknown", nothing, idem.On(transfers)) },
		"a value that is no result": func(ctx context.Context) error {
			return testenv.ErrorOf(idem.Execute(ctx, "mail-42", func(context.Context) (func(), error) { return nil, nil }, idem.On(transfers)))
		},
	}
	for name, mistake := range mistakes {
		op := newOperation(t, idem.AtLeastOnce)
		if mistake == nil {
			mistake = func(ctx context.Context) error { return idem.Do(ctx, "pay-42", nothing, idem.On(op)) }
		}
		for _, opts := range [][]idem.ExecuteOption{{idem.On(op)}, {idem.On(op), allPermanent}} {
			err := idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
				return fmt.Errorf("pay: %w", mistake(ctx))
			}, opts...)
			if err == nil {
				t.Errorf("%s: there was no error", name)
			}
			if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != driver.StateReleased {
				t.Errorf("%s: the record is %v after %v, want Released", name, rec.State, err)
			}
		}
		if err := idem.Do(t.Context(), "pay-42", nothing, idem.On(op)); err != nil {
			t.Errorf("%s: after the program was corrected, the call returns %v", name, err)
		}
	}
	wantError(t, transfers.Resolve(t.Context(), "unknown", idem.Failed(&idem.Error{Reason: idem.ErrStore})), idem.ErrConfig)
}

// allPermanent is a classifier for which every failure is permanent.
var allPermanent = idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain })

// Errors whose methods return nonsense or panic.
type (
	agreeing  struct{ error } // its method As returns true without setting the target
	exploding struct{ error }
	crashing  struct{ error }
)

func (agreeing) As(any) bool    { return true }
func (exploding) Is(error) bool { panic("Is") }
func (crashing) Unwrap() error  { panic("Unwrap") }

func TestErrorsWhoseMethodsPanicAreTreatedAsFailures(t *testing.T) {
	t.Parallel()
	broken := func(error) idem.FailureKind { panic("classifier") }
	for _, row := range []struct {
		err  error
		want driver.State
		opts []idem.OperationOption
	}{
		{agreeing{errDeclined}, driver.StateCompleted, nil},
		{exploding{errDeclined}, driver.StateReleased, nil},
		{crashing{errDeclined}, driver.StateReleased, nil},
		{crashing{errDeclined}, driver.StateReleased, replayables()},
		{errDeclined, driver.StateReleased, []idem.OperationOption{idem.WithClassifier(broken)}},
	} {
		op := lenientOperation(t, idem.AtLeastOnce, row.opts...)
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return row.err }, idem.On(op))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != row.want || err != row.err { //nolint:errorlint // unchanged
			t.Errorf("%T: the record is %v, want %v", row.err, rec.State, row.want)
		}
	}
	transfers := lenientOperation(t, idem.AtMostOnce, replayables()...)
	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.Canceled }, idem.On(transfers))
	if err := transfers.Resolve(t.Context(), "pay-42", idem.Failed(crashing{errDeclined})); err != nil {
		t.Error(err)
	}
}
