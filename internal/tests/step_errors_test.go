package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type codeError int

func (codeError) Error() string { return "declined" }

// replayedFailure returns what the second run gets from a step whose failure the first run has gone
// past.
func replayedFailure(t *testing.T, op *idem.Operation, failure error) (replayed error) {
	t.Helper()
	testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error {
		replayed = new(stepLog).step(ctx, "north", onlyIf(first, failure))
		return new(stepLog).step(ctx, "south", nil)
	}))
	return replayed
}

func TestLaterRunFindsTheErrorsOfAMarkedFailure(t *testing.T) {
	t.Parallel()
	failure := idem.Permanent(errors.Join(fmt.Errorf("north: %w", errDeclined), &fs.PathError{Op: "open", Err: io.EOF}))
	replayed := replayedFailure(t, memoryOperation(t, idem.AtLeastOnce), failure)

	for target, want := range map[error]bool{errDeclined: true, io.EOF: true, io.ErrUnexpectedEOF: false, codeError(1): false, nil: false} {
		if errors.Is(replayed, target) != want {
			t.Errorf("errors.Is(%q, %T %[2]v) is %v, want %v", replayed, target, !want, want)
		}
	}
}

func TestErrorsOfAFailureAreFoundThroughTheStepAroundIt(t *testing.T) {
	t.Parallel()
	op, j := memoryOperation(t, idem.AtLeastOnce), new(stepLog)
	var replayed error
	for run := range 3 {
		_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
			_, replayed = idem.Step(ctx, "fulfil", func(ctx context.Context) (bool, error) {
				err := j.step(ctx, "ship", idem.Permanent(errDeclined))
				if clean := j.step(ctx, "clean up", onlyIf(run == 0, context.DeadlineExceeded)); clean != nil {
					return false, clean
				}
				return false, err
			})
			if errors.Is(replayed, errDeclined) {
				testenv.Must(t, j.step(ctx, "refund", nil))
			}
			return context.DeadlineExceeded
		}, idem.On(op))
	}
	if !errors.Is(replayed, errDeclined) {
		t.Errorf("the last run got %v, want %v", replayed, errDeclined)
	}
}

func TestHiddenTextLeavesNoTrace(t *testing.T) {
	t.Parallel()
	if replayed := replayedFailure(t, memoryOperation(t, idem.AtLeastOnce, idem.WithoutErrorText()), idem.Permanent(errDeclined)); errors.Is(replayed, errDeclined) {
		t.Errorf("%v is recognised, so a hash of its text is stored", replayed)
	}
}

func TestTracesDoNotDisplaceANamedError(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithMaxResultSize(80), idem.Replayable[codeError]("code"))
	replayed := replayedFailure(t, op, fmt.Errorf("%s: %w", strings.Repeat("x", 50), codeError(7)))
	if code := codeError(0); !errors.As(replayed, &code) || code != 7 {
		t.Errorf("got the code %d from %v, want 7", code, replayed)
	}
}

func TestOutcomeOfAKeyHasNoTraces(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := operationOn(t, store, idem.AtLeastOnce)
	_ = idem.Do(t.Context(), "k", failWith(idem.Permanent(errDeclined)), idem.On(op))
	seen, err := store.Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: "payments", ID: "k"}})
	testenv.Must(t, err)
	data, err := envelope.Open(seen.Record.Outcome)
	testenv.Must(t, err)
	if stored, err := envelope.Parse(data); err != nil || len(stored.Payload) > 0 {
		t.Errorf("got the stored failure %+v, %v, want no payload", stored, err)
	}
	if err := idem.Do(t.Context(), "k", nothing, idem.On(op)); err == nil || errors.Is(err, errDeclined) {
		t.Errorf("the duplicate got %v, want only the text of the failure", err)
	}
}

func TestStepsErrStoreNamesTheStepAndKeepsItsCause(t *testing.T) {
	t.Parallel()
	respondsLate := func(_ context.Context, do func() error) error {
		defer time.Sleep(600 * time.Millisecond)
		return do()
	}
	for cause, interrupt := range map[string]func(store *spy.Driver, disconnect func()){
		"context canceled": func(_ *spy.Driver, disconnect func()) { disconnect() },
		"raise WithLeaseTTL": func(store *spy.Driver, _ func()) {
			store.ClaimHooks = []spy.Hook{respondsLate}
			store.Set(&store.RenewHook, func(ctx context.Context, do func() error) error {
				if _, isForStep := idem.FromContext(ctx); isForStep {
					return respondsLate(ctx, do)
				}
				return do()
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			store := spy.New(t)
			op := operations.OperationOn(t, store, idem.AtLeastOnce, idem.WithLeaseTTL(time.Second))
			ctx, disconnect := context.WithCancel(t.Context())
			defer disconnect()

			err := idem.Do(ctx, "k", func(ctx context.Context) error {
				interrupt(store, disconnect)
				return failedStep(ctx, "ship", nil)
			}, idem.On(op))

			message := operations.IdemError(t, err, idem.ErrStore).Error()
			if !strings.Contains(message, `step "ship"`) || !strings.Contains(message, cause) || strings.Contains(message, "before the call began") {
				t.Errorf("got %q, want the step's name and %q", message, cause)
			}
			testenv.Must(t, op.Drain(t.Context()))
		})
	}
}
