package core_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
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
		{"then the error is undeclared", idem.KindUnknown, idem.KindUnknown, errDeclined, driver.StateReleased},
		{"an unknown kind asks the next", idem.FailureKind(0), idem.KindDomain, context.Canceled, driver.StateCompleted},
	}
	for _, row := range rows {
		op := memoryOperation(t, idem.AtLeastOnce, idem.WithClassifier(say(row.operation)))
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

func TestOutagesAreRecognizedButNoUndeclaredFailureIsStored(t *testing.T) {
	t.Parallel()
	_, refused := (&net.Dialer{}).DialContext(t.Context(), "tcp", "127.0.0.1:1")
	outages := []error{
		context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded, net.ErrClosed, io.ErrUnexpectedEOF,
		io.ErrClosedPipe, idem.ErrLeaseLost, retryable(true), refused, &net.DNSError{Err: "no such host"},
		&idem.Error{Reason: idem.ErrInProgress}, &idem.Error{Reason: idem.ErrStore},
		&idem.Error{Reason: idem.ErrOutcomeUnknown}, &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: true}, io.EOF,
		&net.OpError{Op: "remote error", Err: errors.New("tls: internal error")},
		errors.Join(&idem.ReplayedError{Message: "declined"}, io.EOF),
	}
	others := []error{
		errDeclined, retryable(false),
		&idem.Error{Reason: idem.ErrMismatch}, &idem.ReplayedError{Message: "declined"},
	}
	for want, errs := range map[bool][]error{true: outages, false: others} {
		for _, err := range errs {
			for _, wrapped := range []error{err, fmt.Errorf("pay: %w", err), errors.Join(errors.New("other"), err)} {
				op := memoryOperation(t, idem.AtLeastOnce)
				_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return wrapped }, idem.On(op))
				if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != driver.StateReleased {
					t.Errorf("%T %v: the record is %v, want it released", err, wrapped, rec.State)
				}
				if got := core.Of(op).Classifier().IsKnownTransient(wrapped); got != want {
					t.Errorf("%T %v counts as an outage: %v, want %v", err, wrapped, got, want)
				}
			}
		}
	}
}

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
		{agreeing{errDeclined}, driver.StateReleased, nil},
		{idem.Permanent(agreeing{errDeclined}), driver.StateCompleted, nil},
		{exploding{errDeclined}, driver.StateReleased, nil},
		{crashing{errDeclined}, driver.StateReleased, nil},
		{crashing{errDeclined}, driver.StateReleased, replayables()},
		{errDeclined, driver.StateReleased, []idem.OperationOption{idem.WithClassifier(broken)}},
	} {
		op := memoryOperation(t, idem.AtLeastOnce, row.opts...)
		err := idem.Do(t.Context(), "pay-42", func(context.Context) error { return row.err }, idem.On(op))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != row.want || err != row.err { //nolint:errorlint // unchanged
			t.Errorf("%T: the record is %v, want %v", row.err, rec.State, row.want)
		}
	}
	transfers := memoryOperation(t, idem.AtMostOnce, replayables()...)
	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return context.Canceled }, idem.On(transfers))
	if err := transfers.Resolve(t.Context(), "pay-42", idem.Failed(crashing{errDeclined})); err != nil {
		t.Error(err)
	}
}

type invalidFieldsError []string

func (e invalidFieldsError) Error() string { return strings.Join(e, ", ") }

func TestInterruptedFunctionHasNoOutcome(t *testing.T) {
	t.Parallel()
	named := idem.ReplayableSentinel("declined", errDeclined)
	allPermanent := idem.WithClassifier(func(error) idem.FailureKind { return idem.KindDomain })
	for name, test := range map[string]struct {
		cause, failure error
		option         idem.OperationOption
		stored         bool
	}{
		"named cause":            {errDeclined, fmt.Errorf("bank: %w", errDeclined), named, false},
		"classified cause":       {errDeclined, errDeclined, allPermanent, false},
		"marked cause":           {errDeclined, idem.Permanent(errDeclined), named, false},
		"cause that is a slice":  {invalidFieldsError{"to"}, invalidFieldsError{"to"}, allPermanent, false},
		"error of the context":   {errDeclined, context.Canceled, allPermanent, false},
		"unknown error":          {nil, errors.New("bank: context canceled"), named, false},
		"own named error":        {nil, errDeclined, named, true},
		"replayed failure":       {nil, &idem.ReplayedError{Message: "declined", Err: errDeclined}, named, true},
		"own marked error":       {nil, idem.Permanent(fs.ErrExist), named, true},
		"function not cancelled": {errDeclined, idem.Permanent(errDeclined), idem.WithoutCancel(), true},
	} {
		for g, want := range map[idem.Guarantee]driver.State{idem.AtLeastOnce: driver.StateReleased, idem.AtMostOnce: driver.StateUncertain} {
			op := stores.Operation(t, "payments", stores.Memory(t), g, test.option)
			ctx, cancel := context.WithCancelCause(t.Context())
			_ = idem.Do(ctx, "k", func(context.Context) error {
				cancel(test.cause)
				return test.failure
			}, idem.On(op))

			if test.stored {
				want = driver.StateCompleted
			}
			got, _, err := op.Inspect(t.Context(), "k")
			if err != nil || got.State != want {
				t.Errorf("%s, %v: got %v, %v; want %v", name, g, got.State, err, want)
			}
		}
	}
}

func TestInterruptedReconciliationHasNoOutcome(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce)
	timesOut := func(context.Context) error { return context.DeadlineExceeded }
	_ = idem.Do(t.Context(), "k", timesOut, idem.On(op))

	ctx, cancel := context.WithCancelCause(t.Context())
	_ = idem.Do(ctx, "k", timesOut, idem.On(op), reconcileAtOnce, idem.WithReconcile(func(ctx context.Context, _ string) (idem.Outcome, error) {
		cancel(errDeclined)
		return idem.Failed(context.Cause(ctx)), nil
	}))
	wantError(t, idem.Do(t.Context(), "k", timesOut, idem.On(op)), idem.ErrOutcomeUnknown)
}

func TestFunctionCanStateTheKindOfItsError(t *testing.T) {
	t.Parallel()
	op, _ := reporting(t, 0, idem.ReplayableSentinel("declined", errDeclined))
	for name, test := range map[string]struct {
		err  error
		want idem.FailureKind
	}{
		"named error":    {idem.Transient(errDeclined), idem.KindInfrastructure},
		"wrapped":        {fmt.Errorf("quote: %w", idem.Permanent(context.DeadlineExceeded)), idem.KindDomain},
		"marked twice":   {idem.Permanent(idem.Transient(fs.ErrExist)), idem.KindDomain},
		"joined":         {errors.Join(idem.Permanent(fs.ErrExist), idem.Transient(fs.ErrClosed)), idem.KindInfrastructure},
		"of nested call": {idem.Permanent(idem.ErrInProgress), idem.KindInfrastructure},
	} {
		if got := op.Classify(test.err); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}

	for _, mark := range []func(error) error{idem.Transient, idem.Permanent} {
		testenv.Must(t, mark(nil))
		if got := mark(errDeclined); !errors.Is(got, errDeclined) || got.Error() != errDeclined.Error() {
			t.Errorf("got %q, want an error like %q", got, errDeclined)
		}
	}
}

func TestWithRefusesACodecThatCannotStoreANamedError(t *testing.T) {
	t.Parallel()
	op, _ := reporting(t, 0, idem.Replayable[invalidFieldsError]("invalid"))
	_, err := op.With(idem.WithCodec(codec.Raw()))
	wantError(t, err, idem.ErrConfig)
}

func TestUndeclaredErrorIsTransientUnlessUsersCannotDeclareIt(t *testing.T) {
	t.Parallel()
	for failure, want := range map[error]driver.State{errDeclined: driver.StateReleased, api.ErrErrorResult: driver.StateCompleted} {
		op := memoryOperation(t, idem.AtLeastOnce)
		_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return failure }, idem.On(op))
		if rec, _, _ := op.Inspect(t.Context(), "pay-42"); rec.State != want {
			t.Errorf("%v: the record is %v, want %v", failure, rec.State, want)
		}
	}
}

func TestEarlierRunCastsDoubtOnlyOnItsOwnOperationsFailures(t *testing.T) {
	t.Parallel()
	op, other := memoryOperation(t, idem.AtLeastOnce), memoryOperation(t, idem.AtLeastOnce)
	_ = idem.Do(t.Context(), "pay-42", func(context.Context) error { return io.EOF }, idem.On(op))
	testenv.Must(t, idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		if own, others := op.RecordsContext(ctx, api.ErrErrorResult), other.RecordsContext(ctx, api.ErrErrorResult); own || !others {
			t.Errorf("the retried operation stores the failure: %v, and the other: %v; want false and true", own, others)
		}
		return nil
	}, idem.On(op)))
}

type overdrawnError struct{ Cents int }

func (*overdrawnError) Error() string { return "the account is overdrawn" }

// replayables registers a type and a sentinel, so that an operation searches each failure for them.
func replayables() []idem.OperationOption {
	return []idem.OperationOption{idem.Replayable[*overdrawnError]("overdrawn"), idem.ReplayableSentinel("frozen", errors.New("the account is frozen"))}
}
