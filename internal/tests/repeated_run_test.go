package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

func failWith(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

// isStored reports whether the key has an outcome.
func isStored(t *testing.T, op *idem.Operation, key string) bool {
	t.Helper()
	record, _, err := op.Inspect(t.Context(), key)
	testenv.Must(t, err)
	return record.Recorded
}

func TestReconcilerDeclaresNothingAboutTheKey(t *testing.T) {
	t.Parallel()
	for name, declare := range map[string]func(*idem.Attempt) error{"NoEffect": (*idem.Attempt).NoEffect, "DoNotRecord": (*idem.Attempt).DoNotRecord} {
		for answer, row := range map[string]struct {
			found idem.Outcome
			err   error
			want  driver.State
		}{
			"an error":  {err: spy.ErrCut, want: driver.StateUncertain},
			"a success": {found: idem.Succeeded(nil), want: driver.StateCompleted},
			"not run":   {found: idem.NotRun(), want: driver.StateCompleted},
		} {
			op := memoryOperation(t, idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(func(ctx context.Context, _ string) (idem.Outcome, error) {
				run, _ := idem.FromContext(ctx)
				testenv.Must(t, declare(run))
				return row.found, row.err
			}))
			_ = idem.Do(t.Context(), "k", failWith(context.DeadlineExceeded), idem.On(op))
			_ = idem.Do(t.Context(), "k", nothing, idem.On(op))

			if record, _, _ := op.Inspect(t.Context(), "k"); record.State != row.want {
				t.Errorf("%s and %s: the record is %v, want %v", name, answer, record.State, row.want)
			}
		}
	}
}

func TestReconcilerSetsTheRetention(t *testing.T) {
	t.Parallel()
	for _, found := range []idem.Outcome{idem.Succeeded(nil), idem.NotRun()} {
		op := memoryOperation(t, idem.AtMostOnce, reconcileAtOnce, idem.WithReconcile(func(ctx context.Context, _ string) (idem.Outcome, error) {
			run, _ := idem.FromContext(ctx)
			return found, run.Retain(time.Hour)
		}))
		_ = idem.Do(t.Context(), "k", failWith(context.DeadlineExceeded), idem.On(op))
		testenv.Must(t, idem.Do(t.Context(), "k", nothing, idem.On(op)))

		if record, _, _ := op.Inspect(t.Context(), "k"); record.LifeLeft > time.Hour {
			t.Errorf("the outcome is kept for %v, want an hour", record.LifeLeft)
		}
	}
}

func TestYoungUnknownOutcomeIsNotReconciled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtMostOnce, neverRan, idem.WithReconcileAfter(time.Hour))
		_ = idem.Do(t.Context(), "k", failWith(context.DeadlineExceeded), idem.On(op))

		time.Sleep(20 * time.Minute)
		early := idemError(t, idem.Do(t.Context(), "k", nothing, idem.On(op)), idem.ErrOutcomeUnknown)
		if !early.Retryable() || early.RetryAfter != 40*time.Minute {
			t.Errorf("got %v, want a retry in 40 minutes", early)
		}
		time.Sleep(early.RetryAfter)
		testenv.Must(t, idem.Do(t.Context(), "k", nothing, idem.On(op)))
	})
}

func TestResumeWaitsForTheAgeOfAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op := memoryOperation(t, idem.AtMostOnce, neverRan, idem.WithReconcileAfter(time.Hour))
		new(checkout).halfDone(t, op, idem.Resumable())
		resumeFor(t, op, 59*time.Minute)
		cartRecord(t, op, driver.StateUncertain)
		resumeFor(t, op, 2*time.Minute)
		cartRecord(t, op, driver.StateCompleted)
	})
}

// providerError has the field in which Stripe's errors say their type.
type providerError struct{ Type string }

func (e *providerError) Error() string { return e.Type }

func TestEveryRunStoresOnlyADeclaredFailure(t *testing.T) {
	t.Parallel()
	errNamed, errClassified := errors.New("named"), errors.New("classified")
	conflict := &providerError{Type: "idempotency_error"}
	for name, row := range map[string]struct {
		err    error
		stored bool
	}{
		"unknown":                  {errDeclined, false},
		"marked":                   {idem.Permanent(errDeclined), true},
		"named":                    {fmt.Errorf("charge: %w", errNamed), true},
		"classified":               {errClassified, true},
		"key conflict":             {conflict, false},
		"marked key conflict":      {idem.Permanent(conflict), false},
		"inner mismatch":           {&idem.Error{Reason: idem.ErrMismatch}, false},
		"inner success":            {&idem.Error{Reason: idem.ErrResultOmitted}, false},
		"inner expired outcome":    {&idem.Error{Reason: idem.ErrKeyExpired}, false},
		"transaction that is over": {sql.ErrTxDone, false},
	} {
		op := memoryOperation(t, idem.AtLeastOnce, idem.ReplayableSentinel("named", errNamed), idem.WithClassifier(func(err error) idem.FailureKind {
			if errors.Is(err, errClassified) {
				return idem.KindDomain
			}
			return idem.KindUnknown
		}))
		_ = idem.Do(t.Context(), "later", failWith(context.DeadlineExceeded), idem.On(op))

		for _, key := range []string{"first", "later"} {
			var promised bool
			err := idem.Do(t.Context(), key, func(ctx context.Context) error {
				promised = op.RecordsContext(ctx, row.err)
				return row.err
			}, idem.On(op))
			if got := isStored(t, op, key); got != row.stored || promised != row.stored || !errors.Is(err, row.err) {
				t.Errorf("%s in the %s run: stored %v, RecordsContext %v, error %v; want %v and the error itself", name, key, got, promised, err, row.stored)
			}
		}
	}
}

func TestFailureInDoubtIsReportedOnce(t *testing.T) {
	t.Parallel()
	op, texts := reporting(t, idem.NoticeUnclassified)
	for _, err := range []error{context.DeadlineExceeded, api.ErrErrorResult, api.ErrErrorResult} {
		_ = idem.Do(t.Context(), "k", failWith(err), idem.On(op))
	}
	if len(*texts) != 1 || !strings.Contains((*texts)[0], "an earlier run") {
		t.Errorf("got the notices %q, want one about the earlier run", *texts)
	}
}
