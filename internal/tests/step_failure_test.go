package tests_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var namesDeclined = idem.ReplayableSentinel("declined", errDeclined)

// stepLog records which steps have run.
type stepLog struct{ ran []string }

// step runs a step that returns err.
func (j *stepLog) step(ctx context.Context, name string, err error) error {
	_, err = idem.Step(ctx, name, func(context.Context) (int, error) {
		j.ran = append(j.ran, name)
		return 1, err
	})
	return err
}

func (j *stepLog) want(t *testing.T, steps ...string) {
	t.Helper()
	if !slices.Equal(j.ran, steps) {
		t.Errorf("these steps have run: %q, want %q", j.ran, steps)
	}
}

// twice runs f for one key. The first run ends with a timeout, whatever f returns. twice returns
// the error of the second run.
func twice(t *testing.T, op *idem.Operation, f func(ctx context.Context, first bool) error) error {
	t.Helper()
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error { _ = f(ctx, true); return context.DeadlineExceeded }, idem.On(op))
	return idem.Do(t.Context(), "k", func(ctx context.Context) error { return f(ctx, false) }, idem.On(op))
}

func onlyIf(condition bool, err error) error {
	if condition {
		return err
	}
	return nil
}

// stepNames returns what an operator sees of the steps of the key "k".
func stepNames(t *testing.T, op *idem.Operation) (names []string) {
	t.Helper()
	key := driver.Key{Scope: "payments", ID: "k"}
	seen, err := op.Driver().(driver.Inspector).Inspect(t.Context(), driver.InspectParams{Key: key})
	testenv.Must(t, err)
	res, err := op.Driver().(driver.StepKeeper).Steps(t.Context(), driver.StepsParams{Key: key, Generation: seen.Record.Generation})
	testenv.Must(t, err)
	for _, step := range res.Steps {
		names = append(names, step.Name)
	}
	slices.Sort(names)
	return names
}

func TestLaterRunTakesThePathAfterADeclaredFailure(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		op, j := operationOn(t, allstores.Open(t, name), idem.AtLeastOnce, namesDeclined), new(stepLog)
		testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error {
			err := j.step(ctx, "first provider", onlyIf(first, errDeclined))
			if errors.Is(err, errDeclined) {
				err = j.step(ctx, "first provider", onlyIf(first, errDeclined))
			}
			if errors.Is(err, errDeclined) {
				err = j.step(ctx, "second provider", nil)
			}
			if got, want := stepNames(t, op), []string{"first provider (failed)", "second provider"}; !slices.Equal(got, want) {
				t.Errorf("an operator sees %q, want %q", got, want)
			}
			return err
		}))
		j.want(t, "first provider", "first provider", "second provider")
	})
}

func TestStepCanBeRepeatedAfterItsFailureWasStored(t *testing.T) {
	t.Parallel()
	allstores.Each(t, allstores.All, func(t *testing.T, name testenv.Name) {
		t.Helper()
		op, j := operationOn(t, allstores.Open(t, name), idem.AtLeastOnce, namesDeclined), new(stepLog)
		testenv.Must(t, twice(t, op, func(ctx context.Context, _ bool) error {
			err := j.step(ctx, "charge", errDeclined)
			if err != nil {
				err = errors.Join(j.step(ctx, "top up", nil), j.step(ctx, "charge", nil))
			}
			if got, want := stepNames(t, op), []string{"charge", "top up"}; !slices.Equal(got, want) {
				t.Errorf("an operator sees %q, want %q", got, want)
			}
			return err
		}))
		j.want(t, "charge", "top up", "charge")
	})
}

func TestFailureThatEndsTheRunIsNotRemembered(t *testing.T) {
	t.Parallel()
	op, j := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error { return j.step(ctx, "charge", onlyIf(first, errDeclined)) }))
	j.want(t, "charge", "charge")
}

func TestFailureInsideAStepIsRememberedToo(t *testing.T) {
	t.Parallel()
	op, j := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error {
		_, err := idem.Step(ctx, "pay", func(ctx context.Context) (int, error) {
			if err := j.step(ctx, "card", onlyIf(first, errDeclined)); err == nil {
				return 1, nil
			}
			return 1, errors.Join(j.step(ctx, "wallet", nil), onlyIf(first, context.DeadlineExceeded))
		})
		return err
	}))
	j.want(t, "card", "wallet")
}

func TestNoStepNestedCallOrJobBeginsBeforeTheFailureIsStored(t *testing.T) {
	t.Parallel()
	store, j := spy.New(t), new(stepLog)
	op := operationOn(t, store, idem.AtLeastOnce, namesDeclined)
	refunds := stores.Operation(t, "refunds", stores.Memory(t), idem.AtLeastOnce)
	refundLater, err := idem.Later(refunds, "refund", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
	testenv.Must(t, err)
	err = idem.Do(t.Context(), "k", func(ctx context.Context) error {
		_ = j.step(ctx, "ship", errDeclined)

		// The job, the nested call, and the step each try to store the failure first, and every
		// attempt must fail.
		fail := func(context.Context, func() error) error { return driver.ErrLost }
		store.ClaimHooks = []spy.Hook{fail, fail}
		store.Set(&store.CompleteHook, fail)
		wantError(t, refundLater(ctx, "k"), idem.ErrStore)
		wantError(t, idem.Do(ctx, "k", func(context.Context) error { return nil }, idem.On(refunds)), idem.ErrStore)
		return j.step(ctx, "refund", nil)
	}, idem.On(op))

	wantError(t, err, idem.ErrStore)
	j.want(t, "ship")
}

func TestGoingOnAfterAnotherFailureIsReportedOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		failure error
		next    string
		want    int
	}{
		"transient":     {context.DeadlineExceeded, "second", 1},
		"unclassified":  {errDeclined, "second", 1},
		"permanent":     {idem.Permanent(errDeclined), "second", 0},
		"the same step": {context.DeadlineExceeded, "first", 0},
	} {
		op, texts := reporting(t, idem.NoticeHazard)
		j := new(stepLog)
		_ = twice(t, op, func(ctx context.Context, _ bool) error {
			_ = j.step(ctx, "first", row.failure)
			return j.step(ctx, row.next, nil)
		})
		if len(*texts) != row.want {
			t.Errorf("%s: got the notices %q, want %d", name, *texts, row.want)
		}
	}
}

func TestRunThatDoesNotRecogniseAStoredFailureHasNoOutcome(t *testing.T) {
	t.Parallel()
	op, texts := reporting(t, idem.NoticeHazard)
	j := new(stepLog)
	_ = twice(t, op, func(ctx context.Context, _ bool) error {
		err := j.step(ctx, "ship", idem.Permanent(codeError(7)))
		if errors.As(err, new(codeError)) { // the second run does not get the value
			return j.step(ctx, "refund", context.DeadlineExceeded)
		}
		return err
	})

	if isStored(t, op, "k") || len(*texts) != 1 || !strings.Contains((*texts)[0], "ReplayableSentinel") {
		t.Errorf("stored: %v, notices: %q; want no outcome without the refund, and the advice to name the error", isStored(t, op, "k"), *texts)
	}
}

func TestNestedCallAfterADeclaredFailureKeepsThePath(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Do", "Later"} {
		store, j := stores.Memory(t), new(stepLog)
		op, refunds := operationOn(t, store, idem.AtLeastOnce, namesDeclined), stores.Operation(t, "refunds", store, idem.AtLeastOnce)
		refund := func(ctx context.Context, key string) error {
			return idem.Do(ctx, key, func(context.Context) error { return nil }, idem.On(refunds))
		}
		if name == "Later" {
			var err error
			refund, err = idem.Later(refunds, "refund", idem.KeyOf(strings.Clone), func(context.Context, string) error { return nil })
			testenv.Must(t, err)
		}

		testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error {
			if err := j.step(ctx, "ship", onlyIf(first, errDeclined)); !errors.Is(err, errDeclined) {
				return errors.New(name + ": the order was shipped after its refund")
			}
			return refund(ctx, "k")
		}))
		testenv.Must(t, refunds.Drain(t.Context()))
	}
}

func TestFallbackFromAStepThatAnEarlierRunBeganIsReported(t *testing.T) {
	t.Parallel()
	var hazards []string
	op, j := memoryOperation(t, idem.AtLeastOnce, namesDeclined, idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeHazard {
			hazards = append(hazards, n.Err.Error())
		}
	}})), new(stepLog)

	testenv.Must(t, twice(t, op, func(ctx context.Context, first bool) error {
		if first {
			return j.step(ctx, "first provider", context.DeadlineExceeded)
		}
		_ = j.step(ctx, "first provider", errDeclined)
		return j.step(ctx, "second provider", nil)
	}))
	if len(hazards) != 1 || !strings.Contains(hazards[0], "an earlier run also started") {
		t.Errorf("got the hazards %q", hazards)
	}
}

func TestNoEffectDoesNotCoverAnotherStepThatMayHaveActed(t *testing.T) {
	t.Parallel()
	type action func(ctx context.Context, name string)
	noEffect := func(ctx context.Context, _ string) {
		run, _ := idem.FromContext(ctx)
		_ = run.NoEffect()
	}
	refused := func(ctx context.Context, name string) {
		_, _ = idem.Step(ctx, name, func(ctx context.Context) (int, error) { noEffect(ctx, ""); return 0, context.DeadlineExceeded })
	}
	timesOut := func(ctx context.Context, name string) { _ = new(stepLog).step(ctx, name, context.DeadlineExceeded) }
	declined := func(ctx context.Context, name string) { _ = new(stepLog).step(ctx, name, errDeclined) }

	for name, row := range map[string]struct {
		first, second action
		released      bool
	}{
		"refused, then a timeout":  {refused, timesOut, false},
		"a timeout, then refused":  {timesOut, refused, false},
		"NoEffect, then a timeout": {noEffect, timesOut, false},
		"refused twice":            {refused, refused, true},
		"declined, then refused":   {declined, refused, true},
		"a timeout, then NoEffect": {timesOut, noEffect, true},
	} {
		err := twice(t, memoryOperation(t, idem.AtMostOnce, namesDeclined), func(ctx context.Context, first bool) error {
			if first {
				row.first(ctx, "first")
				row.second(ctx, "second")
			}
			return nil
		})
		if row.released && err != nil || !row.released && !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("%s: the next call returned %v", name, err)
		}
	}
}

func TestOuterCallDoesNotStoreWhatANestedLaterRunHasNot(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	requests, orders := stores.Operation(t, "requests", store, idem.AtLeastOnce), operationOn(t, store, idem.AtLeastOnce)
	pay := func(request string, result error) error {
		return idem.Do(t.Context(), request, func(ctx context.Context) error {
			return idem.Do(ctx, "order", func(context.Context) error { return result }, idem.On(orders))
		}, idem.On(requests))
	}

	_ = pay("first", context.DeadlineExceeded)
	_ = pay("reloaded", errors.New("already paid"))
	testenv.Must(t, pay("reloaded", nil))
}

func TestRunThatRecognizesAStoredFailureMayEndWithIt(t *testing.T) {
	t.Parallel()
	op, j := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	_ = twice(t, op, func(ctx context.Context, first bool) error {
		declined := j.step(ctx, "ship", errDeclined)
		if first {
			return j.step(ctx, "notify", context.DeadlineExceeded)
		}
		return declined
	})
	if !isStored(t, op, "k") {
		t.Error("the key has no outcome, want the decline")
	}
}

func TestCallAfterARunHasEndedDoesNotStoreTheFailureOfItsStep(t *testing.T) {
	t.Parallel()
	op, j := memoryOperation(t, idem.AtLeastOnce), new(stepLog)
	var lateCall func() error
	_ = idem.Do(t.Context(), "k", func(ctx context.Context) error {
		lateCall = func() error { return idem.Do(context.WithoutCancel(ctx), "email", nothing, idem.On(op)) }
		_ = j.step(ctx, "ship", idem.Permanent(errDeclined))
		return context.DeadlineExceeded
	}, idem.On(op))
	testenv.Must(t, lateCall())

	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error { return j.step(ctx, "ship", nil) }, idem.On(op)))
}

func TestStepReturnsTheErrorOfItsNestedCallUnchanged(t *testing.T) {
	t.Parallel()
	op, payments := memoryOperation(t, idem.AtLeastOnce), memoryOperation(t, idem.AtLeastOnce)
	wantCall(t, &charge{Err: idem.Permanent(errDeclined)}, payments, errDeclined)

	var nested error
	err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
		return sagaStep(ctx, "charge", func(ctx context.Context) error {
			nested = idem.Do(ctx, "pay-42", nothing, idem.On(payments))
			return nested
		})
	}, idem.On(op))
	if err == nil || err != nested { //nolint:errorlint // it must not be marked as the step's stored failure
		t.Errorf("got %#v, want %#v", err, nested)
	}
}
