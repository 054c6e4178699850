package settle_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// newUnknown returns an AtMostOnce operation in which the outcome of pay-42 is unknown.
func newUnknown(t *testing.T) *idem.Operation {
	t.Helper()
	op := memoryOperation(t, idem.AtMostOnce)
	_, _ = idem.Execute(t.Context(), "pay-42", func(context.Context) (receipt, error) {
		return receipt{}, context.DeadlineExceeded
	}, idem.On(op))
	return op
}

func TestResolveRecordsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	found := receipt{Amount: 500, ID: "found"}

	op, pay := newUnknown(t), new(charge)
	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded(found)))
	if got, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op)); err != nil || got != found || pay.Runs.Load() != 0 {
		t.Fatal("succeeded:", got, err)
	}

	op = newUnknown(t)
	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.Failed(errDeclined)))
	_, err := idem.Execute(t.Context(), "pay-42", pay.Run, idem.On(op))
	var replayed *idem.ReplayedError
	if !errors.As(err, &replayed) || replayed.Message != "declined" || pay.Runs.Load() != 0 {
		t.Fatal("failed:", err)
	}

	op = newUnknown(t)
	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.NotRun()))
	res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
	if err != nil || pay.Runs.Load() != 1 || res.Attempt != 2 {
		t.Fatalf("not run: %+v, %v", res, err)
	}

	op = memoryOperation(t, idem.AtMostOnce)
	end := func(context.Context) error { return context.Canceled }
	_ = idem.Do(t.Context(), "mail", end, idem.On(op))
	testenv.Must(t, op.Resolve(t.Context(), "mail", idem.Succeeded(nil)))
	if err := idem.Do(t.Context(), "mail", end, idem.On(op)); err != nil {
		t.Fatal("Do:", err)
	}
}

func TestResolveRefusesAKeyWithoutAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	op := newUnknown(t)
	rec, ok, err := op.Inspect(t.Context(), "pay-42")
	if err != nil || !ok || rec.State != driver.StateUncertain || rec.Fence == 0 || rec.ClaimedAt.IsZero() || rec.Key != "pay-42" {
		t.Fatalf("%+v, %v, %v", rec, ok, err)
	}
	other := rec
	other.Fence++
	for says, err := range map[string]error{
		"inspect it again":            op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(other)),
		"no record found":             op.Resolve(t.Context(), "pay-43", idem.NotRun()),
		"the error must not be nil":   op.Resolve(t.Context(), "pay-42", idem.Failed(nil)),
		"the outcome is empty":        op.Resolve(t.Context(), "pay-42", idem.Outcome{}),
		"the record is empty":         op.Resolve(t.Context(), "pay-42", idem.NotRun(), idem.IfUnchanged(idem.Record{})),
		"codec: cannot store":         op.Resolve(t.Context(), "pay-42", idem.Succeeded(make(chan int))),
		"may have settled it already": testenv.ErrorOf(false, resolveTwice(t, op)),
		"left free for a retry":       resolveAfterATimeout(t, op),
	} {
		if wantError(t, err, idem.ErrConfig); !strings.Contains(err.Error(), says) {
			t.Errorf("%v\n\tdoes not say %q", err, says)
		}
	}
	wantError(t, op.Resolve(t.Context(), "", idem.NotRun()), idem.ErrInvalidKey)
}

func resolveAfterATimeout(t *testing.T, op *idem.Operation) error {
	t.Helper()
	other := operationOn(t, op.Driver(), idem.AtLeastOnce)
	_ = idem.Do(t.Context(), "timeout", func(context.Context) error { return context.DeadlineExceeded }, idem.On(other))
	return other.Resolve(t.Context(), "timeout", idem.Succeeded(nil))
}

func resolveTwice(t *testing.T, op *idem.Operation) error {
	t.Helper()
	other := operationOn(t, op.Driver(), idem.AtMostOnce)
	_ = idem.Do(t.Context(), "twice", func(context.Context) error { return context.Canceled }, idem.On(other))
	if err := other.Resolve(t.Context(), "twice", idem.Succeeded(nil)); err != nil {
		t.Error(err)
	}
	return other.Resolve(t.Context(), "twice", idem.NotRun())
}

func TestForgetDeletesARecordUnlessACallIsRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, pay := spy.New(t), new(charge)
		op := operationOn(t, store, idem.AtLeastOnce)
		busy(t, store, idem.AtLeastOnce, time.Second, nil)
		wantError(t, op.Forget(t.Context(), "pay-42"), idem.ErrInProgress)
		time.Sleep(2 * time.Second)
		before, _, _ := op.Inspect(t.Context(), "pay-42")
		testenv.Must(t, op.Forget(t.Context(), "pay-42"))
		testenv.Must(t, op.Forget(t.Context(), "never seen"))
		res, err := idem.ExecuteResult(t.Context(), "pay-42", pay.Run, idem.On(op))
		if err != nil || res.Replayed || res.Attempt != 1 || res.Fence <= before.Fence {
			t.Fatalf("%+v, %v after the fence %d", res, err, before.Fence)
		}
	})
}

func TestRunningKeyCanNeitherBeResolvedNorForgotten(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op := memoryOperation(t, g)
		var resolving, forgetting error
		testenv.Must(t, idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
			resolving = op.Resolve(ctx, "pay-42", idem.NotRun())
			forgetting = op.Forget(ctx, "pay-42")
			return nil
		}, idem.On(op)))
		wantError(t, resolving, idem.ErrInProgress)
		wantError(t, forgetting, idem.ErrInProgress)
	}
}

func TestResolvedOutcomeStaysAlthoughTheOldOwnerIsStillAlive(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := spy.New(t)
		store.Set(&store.RenewHook, spy.Fails)
		op := operationOn(t, store, idem.AtMostOnce, idem.WithLeaseTTL(time.Second))
		found := receipt{Amount: 500}
		res, err := idem.ExecuteResult(t.Context(), "pay-42", func(context.Context) (receipt, error) {
			time.Sleep(2 * time.Second)
			return receipt{Amount: 1}, op.Resolve(context.Background(), "pay-42", idem.Succeeded(found))
		}, idem.On(op))
		if err != nil || res.Recorded {
			t.Fatalf("%+v, %v", res, err)
		}
		if got, err := idem.Execute(t.Context(), "pay-42", new(charge).Run, idem.On(op)); err != nil || got != found {
			t.Fatal(got, err)
		}
	})
}

func TestResolvedResultThatIsLeftOutIsLogged(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	op := memoryOperation(t, idem.AtMostOnce, idem.WithMaxResultSize(100), idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	timesOut := func(context.Context) (string, error) { return "", context.DeadlineExceeded }
	_, _ = idem.Execute(t.Context(), "pay-42", timesOut, idem.On(op))

	testenv.Must(t, op.Resolve(t.Context(), "pay-42", idem.Succeeded(strings.Repeat("x", 200))))
	if !strings.Contains(log.String(), "only the success is stored") {
		t.Errorf("got the log %q, want a line on the result", log.String())
	}
	_, err := idem.Execute(t.Context(), "pay-42", timesOut, idem.On(op))
	wantError(t, err, idem.ErrResultOmitted)
}
