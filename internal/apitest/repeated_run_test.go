package apitest_test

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
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
	"github.com/idem-go/idem/internal/testenv/spy"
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

func TestLaterRunStoresOnlyADeclaredFailure(t *testing.T) {
	t.Parallel()
	errNamed, errClassified := errors.New("named"), errors.New("classified")
	conflict := &providerError{Type: "idempotency_error"}
	for name, row := range map[string]struct {
		err          error
		first, later bool // whether it is stored
	}{
		"unknown":                  {errDeclined, true, false},
		"marked":                   {idem.Permanent(errDeclined), true, true},
		"named":                    {fmt.Errorf("charge: %w", errNamed), true, true},
		"classified":               {errClassified, true, true},
		"key conflict":             {conflict, false, false},
		"marked key conflict":      {idem.Permanent(conflict), false, false},
		"inner mismatch":           {&idem.Error{Reason: idem.ErrMismatch}, true, false},
		"inner success":            {&idem.Error{Reason: idem.ErrResultOmitted}, false, false},
		"inner expired outcome":    {&idem.Error{Reason: idem.ErrKeyExpired}, false, false},
		"transaction that is over": {sql.ErrTxDone, false, false},
	} {
		op := lenientOperation(t, idem.AtLeastOnce, idem.ReplayableSentinel("named", errNamed), idem.WithClassifier(func(err error) idem.FailureKind {
			if errors.Is(err, errClassified) {
				return idem.KindDomain
			}
			return idem.KindUnknown
		}))
		_ = idem.Do(t.Context(), "later", failWith(context.DeadlineExceeded), idem.On(op))

		for key, want := range map[string]bool{"first": row.first, "later": row.later} {
			var promised bool
			err := idem.Do(t.Context(), key, func(ctx context.Context) error {
				promised = op.RecordsContext(ctx, row.err)
				return row.err
			}, idem.On(op))
			if got := isStored(t, op, key); got != want || promised != want || !errors.Is(err, row.err) {
				t.Errorf("%s in the %s run: stored %v, RecordsContext %v, error %v; want %v and the error itself", name, key, got, promised, err, want)
			}
		}
	}
}

func TestFailureInDoubtIsReportedOnce(t *testing.T) {
	t.Parallel()
	op, texts := lenientReporting(t, idem.NoticeUnclassified)
	for _, err := range []error{context.DeadlineExceeded, errDeclined, errDeclined} {
		_ = idem.Do(t.Context(), "k", failWith(err), idem.On(op))
	}
	if len(*texts) != 1 || !strings.Contains((*texts)[0], "an earlier run") {
		t.Errorf("got the notices %q, want one about the earlier run", *texts)
	}
}

// failInDoubt leaves firstCart unfinished, after its caller has received errDeclined from a second
// run.
func failInDoubt(t *testing.T, op *idem.Operation) (pay func(context.Context, cart) (int, error), last error) {
	t.Helper()
	failures := []error{context.DeadlineExceeded, errDeclined}
	pay, err := idem.Wrap(op, "checkout", cartID, func(_ context.Context, c cart) (_ int, err error) {
		if len(failures) > 0 {
			err, failures = failures[0], failures[1:]
		}
		return c.Cents, err
	}, idem.Resumable())
	testenv.Must(t, err)
	for range 2 {
		_, last = pay(t.Context(), firstCart)
	}
	return pay, last
}

func TestCallWhoseCallerGotAFailureIsListedAndNotResumed(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		store := allstores.Open(t, name)
		op := lenientOperationOn(t, store, idem.AtLeastOnce)
		if _, err := failInDoubt(t, op); !errors.Is(err, errDeclined) {
			t.Fatalf("got %v, want the failure of the function", err)
		}

		const scope = "8:payments,8:checkout,"
		due := func() int {
			res, err := store.(driver.Resumer).Unfinished(t.Context(), driver.UnfinishedParams{Scope: scope, Limit: 10})
			testenv.Must(t, err)
			return len(res.Keys)
		}
		seen, err := store.(driver.Inspector).Inspect(t.Context(), driver.InspectParams{Key: driver.Key{Scope: scope, ID: firstCart.ID}})
		if n := due(); n != 0 || !seen.Record.Unfinished {
			t.Errorf("Resume finds %d keys, and the record is %+v (%v); want none, and an unfinished record", n, seen.Record, err)
		}

		testenv.Must(t, op.Resolve(t.Context(), firstCart.ID, idem.NotRun(), inCheckout))
		if n := due(); n != 1 {
			t.Errorf("after NotRun, Resume finds %d keys, want 1", n)
		}
	})
}

func TestRetryContinuesACallThatResumeLeavesAlone(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it simulates days")
	synctest.Test(t, func(t *testing.T) {
		op := lenientOperation(t, idem.AtLeastOnce)
		pay, _ := failInDoubt(t, op)
		resumeFor(t, op, 25*time.Hour)
		cartRecord(t, op, driver.StateReleased)

		if got, err := pay(t.Context(), firstCart); got != firstCart.Cents || err != nil {
			t.Errorf("the retry got %d, %v, want %d", got, err, firstCart.Cents)
		}
	})
}

// cannotPostpone is a store whose connection breaks at each Postpone.
type cannotPostpone struct{ *spy.Driver }

func (cannotPostpone) Postpone(context.Context, driver.PostponeParams) (driver.PostponeResult, error) {
	return driver.PostponeResult{}, spy.ErrCut
}

func TestCallerGetsNoFailureWhileResumeMayStillPay(t *testing.T) {
	t.Parallel()
	_, err := failInDoubt(t, lenientOperationOn(t, cannotPostpone{spy.New(t)}, idem.AtLeastOnce))
	if e := idemError(t, err, idem.ErrOutcomeUnknown); !e.Retryable() || errors.Is(err, errDeclined) {
		t.Errorf("got %v, want a retryable error that is not the failure", err)
	}
}
