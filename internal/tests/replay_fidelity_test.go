package tests_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The tests in this file pin single rules. Package replaytest compares replays with first calls
// across all features and codecs.

func loggingOperation(t *testing.T, store driver.Driver, g idem.Guarantee, log *testenv.Log, opts ...idem.OperationOption) *idem.Operation {
	t.Helper()
	op, err := idem.New("payments", store, g, append(opts, idem.WithLogger(log.Logger()))...)
	testenv.Must(t, err)
	return op
}

// releaseAfterDecline runs a saga until it has an outcome, and reports whether it released its
// funds. The first release times out.
func releaseAfterDecline(t *testing.T, op *idem.Operation, decline error, recognize func(error) bool) (released bool) {
	t.Helper()
	attempts := 0
	release := func(context.Context) (struct{}, error) {
		attempts++
		if attempts == 1 {
			return struct{}{}, context.DeadlineExceeded
		}
		released = true
		return struct{}{}, nil
	}
	saga := func(ctx context.Context) (string, error) {
		_, failure := idem.Step(ctx, "pay", func(context.Context) (string, error) { return "", decline })
		if recognize(failure) {
			if _, err := idem.Step(ctx, "release", release); err != nil {
				return "", err
			}
		}
		return "", failure
	}
	for range 3 {
		_, _ = idem.Execute(t.Context(), "order-7", saga, idem.On(op))
	}
	return released
}

func TestSagaCompensatesUnderACodecThatRejectsEmptyResults(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithCodec(codec.Raw()), idem.ReplayableSentinel("declined", errDeclined))
	if !releaseAfterDecline(t, op, errDeclined, func(err error) bool { return errors.Is(err, errDeclined) }) {
		t.Error("the funds were never released")
	}
}

// Falling back to MessagePack would write plain text past a codec that encrypts.
func TestStepResultThatTheCodecRejectsIsRefusedWhenReached(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithCodec(codec.Raw()))
	var pay charge
	_, err := idem.Execute(t.Context(), "order-7", func(ctx context.Context) (string, error) {
		return "", testenv.ErrorOf(idem.Step(ctx, "pay", pay.Run))
	}, idem.On(op))
	wantError(t, err, idem.ErrConfig)
	if n := pay.Runs.Load(); n != 0 {
		t.Errorf("the step ran %d times, want 0", n)
	}
}

// tryLaterError's message changes in a replay, because a stored time has no monotonic clock
// reading.
type tryLaterError struct{ At time.Time }

func (e *tryLaterError) Error() string { return fmt.Sprint("try again at ", e.At) }

func TestRegisteredErrorIsKeptIfOnlyItsMessageChanges(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := loggingOperation(t, stores.Memory(t), idem.AtLeastOnce, &log, idem.Replayable[*tryLaterError]("later"))
	decline := &tryLaterError{time.Now()}
	released := releaseAfterDecline(t, op, decline, func(err error) bool {
		var found *tryLaterError
		return errors.As(err, &found) && found.At.Equal(decline.At)
	})
	if !released {
		t.Error("the funds were never released")
	}
	if lines := log.Lines("ignored field"); len(lines) > 0 {
		t.Errorf("got the warnings %q, want none", lines)
	}
}

// partialError can print parts of itself that aren't stored.
type partialError[Part any] struct {
	Code string
	part Part
}

func (e *partialError[Part]) Error() string {
	if describe, ok := any(e.part).(func() string); ok && describe != nil {
		return e.Code + ": " + describe()
	}
	if e.Code == "prints" {
		return fmt.Sprint(e.Code, ": ", e.part)
	}
	return e.Code
}

type taggedPartError struct {
	Code string
	kind string `msgpack:"-"`
}

func (e *taggedPartError) Error() string { return e.Code + ": " + e.kind }

type unreadableError struct{ Code string }

func (e *unreadableError) Error() string                  { return e.Code }
func (e *unreadableError) MarshalBinary() ([]byte, error) { return []byte(e.Code), nil }
func (*unreadableError) UnmarshalBinary([]byte) error     { panic("SECRET") }

// replayCheck reports whether a replay contains the registered error, and returns the "ignored
// field" warnings.
type replayCheck func(*testing.T) (found bool, warnings []string)

// replayOf returns a check that stores failure under two keys, and replays one of them.
func replayOf[E error](failure E, opts ...idem.OperationOption) replayCheck {
	return func(t *testing.T) (bool, []string) {
		t.Helper()
		var log testenv.Log
		op := loggingOperation(t, stores.Memory(t), idem.AtLeastOnce, &log, append(opts, idem.Replayable[E]("declined"))...)
		var err error
		for _, key := range []string{"order-7", "order-8", "order-8"} {
			err = idem.Do(t.Context(), key, func(context.Context) error { return failure }, idem.On(op))
		}
		if !errors.As(err, new(*idem.ReplayedError)) {
			t.Fatalf("the duplicate received %v, want a replay", err)
		}
		return errors.As(err, new(E)), log.Lines("ignored field")
	}
}

func TestWhatAStoredFailureLacksIsLoggedOnceWithoutData(t *testing.T) {
	t.Parallel()
	secret := errors.New("SECRET")
	for name, c := range map[string]struct {
		replay      replayCheck
		wantFound   bool
		wantWarning string
	}{
		"cause": {
			replay:    replayOf(&partialError[error]{"funds", secret}),
			wantFound: true,
		},
		"unchecked unexported field": {
			replay:    replayOf(&partialError[string]{"funds", "SECRET"}, idem.WithUncheckedType[partialError[string]]()),
			wantFound: true,
		},
		"printed cause": {
			replay:      replayOf(&partialError[error]{"prints", secret}),
			wantWarning: "its message shows something that isn't stored",
		},
		"printed field with a tag": {
			replay:      replayOf(&taggedPartError{"funds", "SECRET"}),
			wantWarning: "its message shows something that isn't stored",
		},
		"printed function": {
			replay:      replayOf(&partialError[func() string]{"funds", secret.Error}),
			wantWarning: "its message shows something that isn't stored",
		},
		"panic in decoding": {
			replay:      replayOf(&unreadableError{"funds"}),
			wantWarning: "cannot be encoded and decoded",
		},
		"too large": {
			replay:      replayOf(&partialError[error]{Code: strings.Repeat("SECRET", 100)}, idem.WithMaxResultSize(500)),
			wantWarning: "exceeds WithMaxResultSize",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found, warnings := c.replay(t)
			if found != c.wantFound {
				t.Errorf("errors.As returned %v, want %v", found, c.wantFound)
			}
			switch {
			case c.wantWarning == "" && len(warnings) == 0:
			case c.wantWarning == "" || len(warnings) != 1 || !strings.Contains(warnings[0], c.wantWarning):
				t.Errorf("got the warnings %q, want only %q", warnings, c.wantWarning)
			case strings.Contains(warnings[0], "SECRET"):
				t.Errorf("the warning contains data: %s", warnings[0])
			}
		})
	}
}

// indentingCodec stands for protojson, whose spacing depends on the build of the program.
type indentingCodec struct{ indent string }

func (indentingCodec) Name() string                    { return "indenting" }
func (indentingCodec) Decode(data []byte, v any) error { return json.Unmarshal(data, v) }

func (c indentingCodec) Append(dst []byte, v any) ([]byte, error) {
	data, err := json.MarshalIndent(v, "", c.indent)
	return append(dst, data...), err
}

// runsInNextBuild leaves a job waiting, and reports whether a build that writes fewer spaces runs
// it with the input type In.
func runsInNextBuild[In any](t *testing.T, input receipt) (ran bool) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		first := operationOn(t, store, idem.AtLeastOnce, idem.WithCodec(indentingCodec{"  "}), idem.WithTypeName[receipt]("input"))
		enqueue, err := idem.Later(first, "mail", func(receipt) (string, error) { return "order-7", nil },
			func(context.Context, receipt) error { return context.DeadlineExceeded }, idem.WithoutFingerprint())
		testenv.Must(t, err)
		testenv.Must(t, enqueue(t.Context(), input))
		testenv.Must(t, first.Drain(t.Context()))

		next := operationOn(t, store, idem.AtLeastOnce, idem.WithCodec(indentingCodec{""}), idem.WithTypeName[In]("input"))
		_, err = idem.Later(next, "mail", func(In) (string, error) { return "order-7", nil }, func(context.Context, In) error {
			ran = true
			return nil
		}, idem.WithoutFingerprint())
		testenv.Must(t, err)
		time.Sleep(time.Minute) // the job's backoff
		testenv.Must(t, next.ResumeOnce(t.Context()))
	})
	return ran
}

func TestJobWaitsForMissingDataButNotForMissingSpaces(t *testing.T) {
	t.Parallel()
	input := receipt{Amount: 500, ID: "ch 1"}
	if !runsInNextBuild[receipt](t, input) {
		t.Error("the job didn't run, although only its spaces differ")
	}
	if runsInNextBuild[struct{ ID string }](t, input) {
		t.Error("the job ran without its amount")
	}
}

func TestNestedCallThatCommitsSeparatelyIsLoggedOnce(t *testing.T) {
	t.Parallel()
	useTransaction := func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return testenv.ErrorOf(tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS entries (cents integer)"))
	}
	for name, c := range map[string]struct {
		sameStore, afterOuterCall bool
		wantLines                 int
	}{
		"another pool":         {wantLines: 1},
		"the same pool":        {sameStore: true},
		"after the outer call": {afterOuterCall: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outerStore := allstores.Open(t, testenv.SQLite)
			innerStore := outerStore
			if !c.sameStore {
				innerStore = allstores.Open(t, testenv.SQLite)
			}
			var log testenv.Log
			noAlerts := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
				t.Errorf("got the notice %v: %v, want none", n.Kind, n.Err)
			}})
			orders := loggingOperation(t, outerStore, idem.ExactlyOnce, &log, noAlerts)
			ledger := loggingOperation(t, innerStore, idem.ExactlyOnce, &log, noAlerts, idem.WithKeySpace("ledger"))

			for _, key := range []string{"order-7", "order-8"} {
				var debit func() error
				testenv.Must(t, idem.Do(t.Context(), key, func(ctx context.Context) error {
					debit = func() error { return idem.Do(context.WithoutCancel(ctx), key, useTransaction, idem.On(ledger)) }
					if c.afterOuterCall {
						return useTransaction(ctx)
					}
					return errors.Join(useTransaction(ctx), debit())
				}, idem.On(orders)))
				if c.afterOuterCall {
					testenv.Must(t, debit())
				}
			}
			if lines := log.Lines("separate transaction"); len(lines) != c.wantLines {
				t.Errorf("got the warnings %q, want %d", lines, c.wantLines)
			}
		})
	}
}
