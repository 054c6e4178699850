package wrap_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type transfer struct {
	ID       string
	Memo     string
	Extra    any
	Currency *currencyCode
	cents    int
}

func transferID(in transfer) (string, error) { return in.ID, nil }

// unstorableTransfers has an input for each reason that it can't be stored, by what the error says.
var unstorableTransfers = map[string]transfer{
	"omits wrap_test.transfer.cents":          {ID: "t-1", cents: 4000},
	"65536 bytes":                             {ID: "t-1", Memo: strings.Repeat("x", idem.MaxResumableInput)},
	"WithMaxResultSize":                       {ID: "t-1", Memo: strings.Repeat("x", idem.DefaultMaxResultSize)},
	"Currency cannot decode its own encoding": {ID: "t-1", Currency: &currencyCode{}},
	"time.Month":                              {ID: "t-1", Extra: time.March},
}

func TestJobWhoseInputCannotBeStoredIsRefused(t *testing.T) {
	t.Parallel()
	for advice, in := range unstorableTransfers {
		op := memoryOperation(t, idem.AtLeastOnce)
		enqueue, err := idem.Later(op, "transfer", transferID, func(context.Context, transfer) error {
			t.Errorf("%s: the job ran", advice)
			return nil
		}, idem.WithoutFingerprint())
		testenv.Must(t, err)
		wantAdvice(t, enqueue(t.Context(), in), idem.ErrConfig, advice)
		testenv.Must(t, op.Drain(t.Context()))
	}
}

func wrapTransfer(t *testing.T, op *idem.Operation, pay *charge, opts ...idem.WrapOption) func(context.Context, transfer) (receipt, error) {
	t.Helper()
	send := func(ctx context.Context, _ transfer) (receipt, error) { return pay.Run(ctx) }
	wrapped, err := idem.Wrap(op, "transfer", transferID, send, append(opts, idem.WithInputFingerprint("ID"))...)
	testenv.Must(t, err)
	return wrapped
}

func TestNewResumableCallWhoseInputCannotBeStoredNeverRuns(t *testing.T) {
	t.Parallel()
	reconcile := []idem.OperationOption{
		idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.Failed(errDeclined), nil }),
		idem.WithReconcileAfter(0),
	}
	for g, opts := range map[idem.Guarantee][]idem.OperationOption{idem.AtLeastOnce: nil, idem.AtMostOnce: reconcile} {
		for advice, in := range unstorableTransfers {
			synctest.Test(t, func(t *testing.T) {
				observer, notResumed := operations.CollectingTexts(idem.NoticeNotResumed)
				op, pay := memoryOperation(t, g, append(slices.Clone(opts), observer)...), new(charge)
				send := wrapTransfer(t, op, pay, idem.Resumable())
				for range 2 {
					wantAdvice(t, testenv.ErrorOf(send(t.Context(), in)), idem.ErrConfig, advice)
					time.Sleep(time.Hour)
					testenv.Must(t, op.ResumeOnce(t.Context()))
				}
				if runs := pay.Runs.Load(); runs != 0 || len(*notResumed) > 0 {
					t.Errorf("%v, %s: got %d runs and the notices %q, want none", g, advice, runs, *notResumed)
				}

				// The refusal leaves the key free for a corrected request.
				testenv.Must(t, testenv.ErrorOf(send(t.Context(), transfer{ID: in.ID})))
			})
		}
	}
}

func TestCallThatBeganIsNeverRefusedForItsInput(t *testing.T) {
	t.Parallel()
	in := unstorableTransfers["65536 bytes"]
	for name, c := range map[string]struct {
		firstErr              error
		wantRuns, wantNotices int
	}{
		"finished":   {nil, 1, 0},
		"unfinished": {context.DeadlineExceeded, 2, 1},
	} {
		// The call began before its function became resumable.
		store, pay := stores.Memory(t), &charge{Err: c.firstErr}
		_, _ = wrapTransfer(t, operationOn(t, store, idem.AtLeastOnce), pay)(t.Context(), in)

		pay.Err = nil
		observer, notices := operations.CollectingTexts(idem.NoticeNotResumed)
		op := operationOn(t, store, idem.AtLeastOnce, observer)
		got, err := wrapTransfer(t, op, pay, idem.Resumable())(t.Context(), in)
		if err != nil || got.Amount != c.wantRuns || len(*notices) != c.wantNotices {
			t.Errorf("%s: got %+v, %v, and the notices %q; want run %d and %d notices", name, got, err, *notices, c.wantRuns, c.wantNotices)
		}
		if record, _, _ := op.Inspect(t.Context(), in.ID, idem.WithScope("transfer")); record.State != driver.StateCompleted {
			t.Errorf("%s: got the state %v, want a completed call", name, record.State)
		}
	}
}

func TestUncheckedInputRunsWithWhatItsCopyKeeps(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithUncheckedType[transfer]())
	var got transfer
	enqueue, err := idem.Later(op, "transfer", transferID, func(_ context.Context, in transfer) error {
		got = in
		return nil
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(enqueue(t.Context(), transfer{ID: "t-1", cents: 4000}), op.Drain(t.Context())))
	if want := (transfer{ID: "t-1"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestFingerprintOfAnInterfaceIsRefusedAtStartup(t *testing.T) {
	t.Parallel()
	type command interface{ OrderID() string }
	wrap := func(fingerprint idem.WrapOption, opts ...idem.OperationOption) error {
		keyOf := func(c command) (string, error) { return c.OrderID(), nil }
		run := func(context.Context, command) (int, error) { return 0, nil }
		return testenv.ErrorOf(idem.Wrap(memoryOperation(t, idem.AtLeastOnce, opts...), "run", keyOf, run, fingerprint))
	}

	wantAdvice(t, wrap(idem.WithInputFingerprint()), idem.ErrConfig, "WithUncheckedType[wrap_test.command]", "changes keys")
	testenv.Must(t, wrap(idem.WithInputFingerprint(), idem.WithUncheckedType[command]()))
	testenv.Must(t, wrap(idem.WithInputFingerprint("Name", "Cents")))
}

func TestRequestThatItsFingerprintCannotSeeIsRefusedUnlessUnchecked(t *testing.T) {
	t.Parallel()
	store, request := stores.Memory(t), transfer{ID: "t-1", cents: 4000}
	op := operationOn(t, store, idem.AtLeastOnce)
	enqueue, err := idem.Later(op, "transfer", transferID, func(context.Context, transfer) error { return nil }, idem.WithInputFingerprint())
	testenv.Must(t, err)
	send := func(context.Context, string) (int, error) { return 0, nil }
	for _, err := range []error{
		testenv.ErrorOf(idem.Wrap(op, "send", idem.KeyOf(func(id string) string { return id }), send, idem.WithFingerprint(request))),
		idem.Do(t.Context(), "t-1", endsWith(errDeclined), idem.On(op), idem.WithFingerprint(request)),
		enqueue(t.Context(), request),
	} {
		wantAdvice(t, err, idem.ErrConfig, "the fingerprint ignores", "transfer.cents", "WithUncheckedType[wrap_test.transfer]")
	}

	// The option keeps the fingerprint, so the request matches one that didn't set the field.
	testenv.Must(t, idem.Do(t.Context(), "t-1", endsWith(nil), idem.On(op), idem.WithFingerprint(transfer{ID: "t-1"})))
	observer, notices := operations.CollectingTexts(idem.NoticeIgnoredField)
	unchecked := operationOn(t, store, idem.AtLeastOnce, observer, idem.WithUncheckedType[transfer]())
	if err := idem.Do(t.Context(), "t-1", endsWith(errDeclined), idem.On(unchecked), idem.WithFingerprint(request)); err != nil || len(*notices) > 0 {
		t.Errorf("got %v and the notices %q, want the stored success and no notice", err, *notices)
	}
}
