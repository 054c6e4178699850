package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// wantErrorType calls a function twice that fails with err, and checks the error.type of the calls
// with the given outcome.
func wantErrorType(t *testing.T, err error, outcome, want string) {
	t.Helper()
	r := newRecorder(t)
	op := r.operation(t, stores.Memory(t), idem.AtLeastOnce)
	for range 2 {
		_ = idem.Do(t.Context(), "pay-1", func(context.Context) error { return err }, idem.On(op))
	}
	if calls := r.read(t, "idem.call.duration"); calls[attributes(idem.AtLeastOnce, outcome, want)].count == 0 {
		t.Errorf("%v: got %v, want the outcome %s with the error.type %s", err, calls, outcome, want)
	}
}

// Prometheus can't tell an empty label from a missing one, so it would mix these replays up with
// those of successes.
func TestReplayedFailureWithoutATypeHasTheErrorTypeOther(t *testing.T) {
	t.Parallel()
	declined := errors.New("declined")
	wantErrorType(t, idem.Permanent(declined), "replayed", "_OTHER")
	wantErrorType(t, idem.Permanent(fmt.Errorf("charge: %w", declined)), "replayed", "_OTHER")
}

func TestMarkedErrorHasTheTypeOfItsCause(t *testing.T) {
	t.Parallel()
	cause := &fs.PathError{Op: "charge", Path: "card", Err: errors.New("declined")}
	for _, err := range []error{
		idem.Permanent(cause),
		idem.Transient(cause),
		fmt.Errorf("order: %w", idem.Permanent(fmt.Errorf("charge: %w", cause))),
	} {
		wantErrorType(t, err, "ran", "*fs.PathError")
	}
}
