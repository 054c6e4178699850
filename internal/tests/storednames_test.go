package tests_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A program can return idem's own types, or wrap its errors, so their names end up in stored outcomes and
// fingerprints. If one of these tests fails, a type has moved, and earlier records no longer match it.

// taggedError has one of idem's types in its name when it's instantiated with one.
type taggedError[T any] struct{ Tag T }

func (taggedError[T]) Error() string { return "tagged" }

func TestResultsKeepTheStoredNamesOfIdemsTypes(t *testing.T) {
	t.Parallel()

	const root = "github.com/idem-go/idem."
	for want, value := range map[string]any{
		root + "Alias":                         idem.Alias(""),
		root + "Error":                         &idem.Error{},
		root + "ReplayedError":                 &idem.ReplayedError{},
		root + "Info":                          idem.Info{},
		root + "Record":                        idem.Record{},
		root + "Notice":                        idem.Notice{},
		root + "NoticeKind":                    idem.NoticeHazard,
		root + "FailurePolicy":                 idem.PolicyHold,
		root + "Outcome":                       idem.NotRun(),
		root + "UnknownOutcome":                idem.UnknownOutcome{},
		"map[" + root + "Alias]int":            map[idem.Alias]int{},
		"struct{Name " + root + "Alias}":       struct{ Name idem.Alias }{},
		root + "Result[[]" + root + "Alias]":   idem.Result[[]idem.Alias]{},
		root + "Result[*" + root + "Error]":    idem.Result[*idem.Error]{},
		root + "Result[" + root + "KeyOption]": idem.Result[idem.KeyOption]{},
	} {
		if got := outcome.TypeName(reflect.TypeOf(value)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestErrorsKeepTheirPrintedTypes(t *testing.T) {
	t.Parallel()

	for want, err := range map[string]error{
		"*idem.Error":         &idem.Error{},
		"*idem.ReplayedError": &idem.ReplayedError{},
		"idem.reason":         idem.ErrStore,
		"idem.pendingReason":  idem.ErrPending,
	} {
		if got := fmt.Sprintf("%T", err); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestFailuresThatWrapIdemsErrorsKeepTheirStoredBytes(t *testing.T) {
	t.Parallel()

	tooLarge, notText := causeOfInvalidInput(t, strings.Repeat("x", idem.MaxResumableInput)), causeOfInvalidInput(t, "\xff")
	for name, test := range map[string]struct {
		err      error
		wantType string
		wantHash string
	}{
		"reason":          {idem.ErrMismatch, "", "fbb566ef2ba51053"},
		"no record":       {idem.ErrNoRecord, "", "f26567a4ddc082ed"},
		"Error":           {&idem.Error{Reason: idem.ErrKeyExpired, Operation: "refunds", Key: "pay-7"}, "*idem.Error", "fcce0c2a17ba6f05"},
		"ReplayedError":   {&idem.ReplayedError{Message: "declined"}, "*idem.ReplayedError", "99c381c8e345e436"},
		"large input":     {tooLarge, "", "eab606122fbf1e9c"},
		"invalid text":    {notText, "", "7476124dfa462422"},
		"replayed step":   {replayedStepFailure(t), "*idem.ReplayedError", "2e63f18b247a052a"},
		"a type argument": {taggedError[idem.Alias]{}, "tests_test.taggedError[github.com/idem-go/idem.Alias]", "bb92d2be7dd260f6"},
	} {
		if got := outcome.ErrorType(test.err); got != test.wantType {
			t.Errorf("%s: got the type %q, want %q", name, got, test.wantType)
		}
		stored := storedAfterFailedStep(t, test.err)
		if got := fmt.Sprintf("%.8x", sha256.Sum256(stored)); got != test.wantHash {
			t.Errorf("%s: got the hash %s, want %s, for %q", name, got, test.wantHash, stored)
		}
	}
}

func TestFingerprintsKeepTheNamesOfIdemsTypes(t *testing.T) {
	t.Parallel()

	for want, request := range map[string]any{
		"01000000c289cad6": struct{ Causes []error }{[]error{taggedError[idem.Alias]{}, &idem.ReplayedError{}}},
		"01000000f45463a1": struct{ Found idem.Outcome }{idem.Succeeded("ch_1")},
		"010000005000b81c": struct{ Options []idem.KeyOption }{[]idem.KeyOption{idem.WithScope("refund")}},
	} {
		found, err := identity.Fingerprint(nil, request)
		testenv.Must(t, err)
		if got := fmt.Sprintf("%.8x", found.Current); got != want {
			t.Errorf("%T: got %s, want %s", request, got, want)
		}
	}
}

func TestRequestsThatContainAnOptionKeepTheirFingerprints(t *testing.T) {
	t.Parallel()

	op := memoryOperation(t, idem.AtLeastOnce)
	const ofEmptyStruct = "0100000033201fe1"
	for name, test := range map[string]struct {
		option any
		want   string
	}{
		"IfUnchanged":                 {idem.IfUnchanged(idem.Record{Fence: 7}), "01000000d26fcce2"},
		"AtStep":                      {idem.AtStep("x"), "01000000f2be8c09"},
		"On":                          {idem.On(op), "0100000058d9458d"},
		"Alias":                       {idem.Alias("a"), "01000000588ad8da"},
		"WithInputFingerprint":        {idem.WithInputFingerprint(), "01000000e7376b7f"},
		"WithInputFingerprint(field)": {idem.WithInputFingerprint("A"), "010000004a89bda9"},
		"WithFormerName":              {idem.WithFormerName("n"), "010000000462e59f"},
		"WithOuterScope":              {idem.WithOuterScope(), ofEmptyStruct},
		"Resumable":                   {idem.Resumable(), ofEmptyStruct},
		"UntilDone":                   {idem.UntilDone(), ofEmptyStruct},
		"the operation":               {op, ofEmptyStruct},
	} {
		found, err := identity.Fingerprint(nil, struct{ O []any }{[]any{test.option}})
		testenv.Must(t, err)
		if got := fmt.Sprintf("%.8x", found.Current); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

// outcomeRecorder keeps the bytes of every outcome that it stores. It isn't safe for concurrent calls.
type outcomeRecorder struct {
	driver.Driver

	stored []byte
}

func (r *outcomeRecorder) Unwrap() driver.Driver { return r.Driver }

func (r *outcomeRecorder) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	r.stored = append(r.stored, p.Outcome...)
	return r.Driver.Complete(ctx, p)
}

// storedAfterFailedStep returns what a function stores if it continues after a step fails with failure.
func storedAfterFailedStep(t *testing.T, failure error) []byte {
	t.Helper()
	store := &outcomeRecorder{Driver: stores.Memory(t)}
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		return failAndUndo(ctx, failure)
	}, idem.On(operationOn(t, store, idem.AtLeastOnce)))
	return store.stored
}

func failAndUndo(ctx context.Context, failure error) error {
	_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { return 0, idem.Permanent(failure) })
	_, _ = idem.Step(ctx, "undo", func(context.Context) (int, error) { return 1, nil })
	return err
}

// replayedStepFailure returns the error that a step replays in its function's second run.
func replayedStepFailure(t *testing.T) (replayed error) {
	t.Helper()
	op := memoryOperation(t, idem.AtLeastOnce)
	for range 2 {
		_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			replayed = failAndUndo(ctx, errDeclined)
			return context.DeadlineExceeded
		}, idem.On(op))
	}
	return replayed
}

func causeOfInvalidInput(t *testing.T, input string) error {
	t.Helper()
	send, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "send", idem.KeyOf(func(string) string { return "pay-42" }),
		func(context.Context, string) (int, error) { return 1, nil }, idem.UntilDone(), idem.WithInputFingerprint())
	testenv.Must(t, err)

	_, err = send(t.Context(), input)
	refusal, ok := errors.AsType[*idem.Error](err)
	if !ok || !errors.Is(err, idem.ErrInvalidInput) {
		t.Fatalf("got %v, want ErrInvalidInput", err)
	}
	return refusal.Err
}
