package apitest_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// reporting returns an operation, and the texts of the notices of the given kind that it sends.
func reporting(t *testing.T, kind idem.NoticeKind, opts ...idem.OperationOption) (*idem.Operation, *[]string) {
	t.Helper()
	observer, texts := collectingTexts(kind)
	return newOperation(t, idem.AtLeastOnce, append(opts, observer)...), texts
}

// lenientReporting is like reporting, for the notices that only [idem.NewOperation] needs.
func lenientReporting(t *testing.T, kind idem.NoticeKind, opts ...idem.OperationOption) (*idem.Operation, *[]string) {
	t.Helper()
	observer, texts := collectingTexts(kind)
	return lenientOperation(t, idem.AtLeastOnce, append(opts, observer)...), texts
}

func collectingTexts(kind idem.NoticeKind) (idem.OperationOption, *[]string) {
	texts := new([]string)
	return idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == kind {
			*texts = append(*texts, n.Err.Error())
		}
	}}), texts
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
		"own marked error":       {nil, idem.Permanent(fs.ErrExist), named, true},
		"function not cancelled": {errDeclined, errDeclined, idem.WithoutCancel(), true},
	} {
		for g, want := range map[idem.Guarantee]driver.State{idem.AtLeastOnce: driver.StateReleased, idem.AtMostOnce: driver.StateUncertain} {
			op := stores.LenientOperation(t, "payments", stores.Memory(t), g, test.option)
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
	op, _ := reporting(t, 0, idem.ReplayableSentinel("declined", errDeclined), idem.WithClassifier(idem.ReplayableOnly))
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

func TestUnknownErrorIsReportedOnceForEachType(t *testing.T) {
	t.Parallel()
	op, reports := lenientReporting(t, idem.NoticeUnclassified)
	fail := func(key string, err error, opts ...idem.ExecuteOption) {
		_ = idem.Do(t.Context(), key, func(context.Context) error { return err }, append(opts, idem.On(op))...)
	}
	fail("marked", idem.Permanent(errDeclined))
	fail("not stored", errDeclined, idem.WithFailurePolicy(idem.PolicyRelease))
	fail("first", invalidFieldsError{"secret"})
	fail("second", fmt.Errorf("pay: %w", invalidFieldsError{"to"}))

	got := *reports
	if len(got) != 1 || !strings.Contains(got[0], "invalidFieldsError") || !strings.Contains(got[0], "idem.Transient") || strings.Contains(got[0], "secret") {
		t.Errorf("got %q, want one report with the type and the remedy, and without the text", got)
	}
}

func TestWithRefusesACodecThatCannotStoreANamedError(t *testing.T) {
	t.Parallel()
	op, _ := reporting(t, 0, idem.Replayable[invalidFieldsError]("invalid"))
	_, err := op.With(idem.WithCodec(codec.Raw()))
	wantError(t, err, idem.ErrConfig)
}

func TestFailureThatIsNotStoredDoesNotUseUpTheWarning(t *testing.T) {
	t.Parallel()
	var reported []string
	var key string
	op := stores.LenientOperation(t, "payments", stores.Memory(t), idem.AtLeastOnce,
		idem.WithObserver(idem.Observer{Notice: func(context.Context, idem.Notice) { reported = append(reported, key) }}))

	for _, key = range []string{"no effect", "not recorded", "stored"} {
		_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
			switch run, _ := idem.FromContext(ctx); key {
			case "no effect":
				testenv.Must(t, run.NoEffect())
			case "not recorded":
				testenv.Must(t, run.DoNotRecord())
			}
			return errors.New("declined")
		}, idem.On(op))
	}
	if want := []string{"stored"}; !slices.Equal(reported, want) {
		t.Errorf("got notices for %q, want %q", reported, want)
	}
}
