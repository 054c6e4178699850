package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// listError is an error that cannot be compared with ==.
type listError []error

func (l listError) Error() string   { return errors.Join(l...).Error() }
func (l listError) Unwrap() []error { return l }

// isAnswer reports whether a duplicate gets the error of fn without running it. Otherwise each
// further call must run fn, also when it replays the failure of a step.
func isAnswer(t *testing.T, op *idem.Operation, fn func(context.Context) error) bool {
	t.Helper()
	runs := 0
	const calls = 3
	for range calls {
		if idem.Do(t.Context(), "k", func(ctx context.Context) error { runs++; return fn(ctx) }, idem.On(op)) == nil {
			t.Fatal("the call has succeeded")
		}
	}
	if runs != 1 && runs != calls {
		t.Errorf("the error of run %d is stored, but that of the first was not", runs)
	}
	return runs == 1
}

func failedStep(ctx context.Context, name string, err error) error {
	return new(stepLog).step(ctx, name, err)
}

func TestErrorThatJoinsADeclinedAndAnUnfinishedStepIsTransient(t *testing.T) {
	t.Parallel()
	wrap := func(err error) error { return fmt.Errorf("order: %w", err) }
	combinations := map[string]struct {
		combine  func(declined, timeout error) error
		isAnswer bool
	}{
		"joined":                     {func(d, t error) error { return errors.Join(d, t) }, false},
		"joined in the other order":  {func(d, t error) error { return errors.Join(t, d) }, false},
		"two verbs":                  {func(d, t error) error { return fmt.Errorf("%w, and then %w", d, t) }, false},
		"each wrapped":               {func(d, t error) error { return wrap(errors.Join(wrap(d), wrap(t))) }, false},
		"in a list":                  {func(d, t error) error { return listError{d, t} }, false},
		"the decline is marked":      {func(d, t error) error { return errors.Join(idem.Permanent(d), t) }, false},
		"each is marked":             {func(d, t error) error { return errors.Join(idem.Permanent(d), idem.Permanent(t)) }, false},
		"both are marked":            {func(d, t error) error { return idem.Permanent(errors.Join(d, t)) }, true},
		"the mark is wrapped":        {func(d, t error) error { return wrap(wrap(idem.Permanent(errors.Join(d, t)))) }, true},
		"the mark is joined":         {func(d, t error) error { return errors.Join(io.EOF, idem.Permanent(errors.Join(d, t))) }, true},
		"the sentinel, not its step": {func(_, t error) error { return fmt.Errorf("%w: %w", errDeclined, t) }, false},
		"the sentinel and the mark":  {func(d, t error) error { return errors.Join(errDeclined, idem.Permanent(errors.Join(d, t))) }, true},
		"only the decline":           {func(d, _ error) error { return wrap(d) }, false},
		"only the timeout's text":    {func(d, t error) error { return fmt.Errorf("%w: %s", d, t.Error()) }, false},
	}
	declines := func(err error) idem.FailureKind {
		if errors.Is(err, errDeclined) {
			return idem.KindDomain
		}
		return idem.KindUnknown
	}
	for declaration, opts := range map[string][]idem.OperationOption{
		"registered": {namesDeclined},
		"classified": {idem.WithClassifier(declines)},
	} {
		for name, c := range combinations {
			for _, timeout := range []error{context.DeadlineExceeded, wrap(context.DeadlineExceeded), listError{context.DeadlineExceeded}} {
				got := isAnswer(t, memoryOperation(t, idem.AtLeastOnce, opts...), func(ctx context.Context) error {
					return c.combine(failedStep(ctx, "book", wrap(errDeclined)), failedStep(ctx, "refund", timeout))
				})
				if got != c.isAnswer {
					t.Errorf("%s, %s, %T: the error is stored: %v, want %v", declaration, name, timeout, got, c.isAnswer)
				}
			}
		}
	}
}

func TestRefundIsRepeatedUntilItSucceedsAndThenTheDeclineIsStored(t *testing.T) {
	t.Parallel()
	op, log := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	for _, refundErr := range []error{context.DeadlineExceeded, io.ErrUnexpectedEOF, nil, nil} {
		err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
			return errors.Join(log.step(ctx, "book", errDeclined), log.step(ctx, "refund", refundErr))
		}, idem.On(op))
		isFinal := refundErr == nil
		if errors.Is(err, errDeclined) != isFinal || !isFinal && !errors.Is(err, refundErr) {
			t.Errorf("got %v, want only %v, or the decline if that is nil", err, refundErr)
		}
	}
	log.want(t, "book", "refund", "refund", "refund")
}

func TestUnfinishedStepCountsWhereverItsErrorIsJoined(t *testing.T) {
	t.Parallel()
	joined := func(ctx context.Context) error {
		return errors.Join(failedStep(ctx, "book", errDeclined), failedStep(ctx, "refund", context.DeadlineExceeded))
	}
	inStep := func(ctx context.Context, fn func(context.Context) error) error {
		_, err := idem.Step(ctx, "outer", func(ctx context.Context) (int, error) { return 0, fn(ctx) })
		return err
	}
	inner := stores.Operation(t, "inner", stores.Memory(t), idem.AtLeastOnce, namesDeclined)

	for name, c := range map[string]struct {
		fn       func(context.Context) error
		isAnswer bool
	}{
		"inside a step": {func(ctx context.Context) error { return inStep(ctx, joined) }, false},
		"inside a nested call": {func(ctx context.Context) error {
			return idem.Do(ctx, "k", joined, idem.On(inner))
		}, false},
		"after many declines": {func(ctx context.Context) (err error) {
			for i := range 50 {
				err = errors.Join(err, failedStep(ctx, strconv.Itoa(i), fmt.Errorf("invoice %d: %w", i, errDeclined)))
			}
			return errors.Join(err, failedStep(ctx, "last", context.DeadlineExceeded))
		}, false},
		"beside a step that has marked both": {func(ctx context.Context) error {
			marked := inStep(ctx, func(ctx context.Context) error { return fmt.Errorf("order: %w", idem.Permanent(joined(ctx))) })
			return errors.Join(marked, failedStep(ctx, "mail", io.EOF))
		}, false},
		"the function marks one of two undeclared failures": {func(ctx context.Context) error {
			return errors.Join(idem.Permanent(failedStep(ctx, "book", io.EOF)), failedStep(ctx, "refund", context.DeadlineExceeded))
		}, false},
		"the function marks each of two undeclared failures": {func(ctx context.Context) error {
			return errors.Join(idem.Permanent(failedStep(ctx, "ann", io.EOF)), idem.Permanent(failedStep(ctx, "bob", io.ErrClosedPipe)))
		}, true},
		"a step has marked both": {func(ctx context.Context) error {
			return inStep(ctx, func(ctx context.Context) error { return idem.Permanent(joined(ctx)) })
		}, true},
		"the only failed step is called a decline": {func(ctx context.Context) error {
			return fmt.Errorf("%w: %w", errDeclined, failedStep(ctx, "charge", io.EOF))
		}, true},
		"a step calls its inner step a decline": {func(ctx context.Context) error {
			return inStep(ctx, func(ctx context.Context) error {
				return fmt.Errorf("%w: %w", errDeclined, failedStep(ctx, "charge", io.EOF))
			})
		}, true},
		"the decline wraps the sentinel of an ignored step": {func(ctx context.Context) error {
			_ = failedStep(ctx, "optional", io.EOF)
			return failedStep(ctx, "charge", fmt.Errorf("%w: %w", errDeclined, io.EOF))
		}, true},
		"the step has succeeded in its second try": {func(ctx context.Context) error {
			return errors.Join(joined(ctx), failedStep(ctx, "refund", nil))
		}, true},
		"no steps": {func(context.Context) error { return errors.Join(errDeclined, context.DeadlineExceeded) }, true},
	} {
		if got := isAnswer(t, memoryOperation(t, idem.AtLeastOnce, namesDeclined), c.fn); got != c.isAnswer {
			t.Errorf("%s: the error is stored: %v, want %v", name, got, c.isAnswer)
		}
	}
}

func TestRefundThatTimedOutIsRetriedEvenIfTheSagaReturnsOnlyItsDecline(t *testing.T) {
	t.Parallel()
	op, log := memoryOperation(t, idem.AtLeastOnce, namesDeclined), new(stepLog)
	for _, refundErr := range []error{context.DeadlineExceeded, io.ErrUnexpectedEOF, nil, nil} {
		err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
			declined := log.step(ctx, "book", errDeclined)
			_ = log.step(ctx, "refund", refundErr)
			return declined
		}, idem.On(op))
		if isFinal := refundErr == nil; errors.Is(err, errDeclined) != isFinal {
			t.Errorf("the refund returned %v and the call %v; want the decline only once the refund succeeds", refundErr, err)
		}
	}
	log.want(t, "book", "refund", "refund", "refund")
}

func TestStepThatTimedOutDelaysOnlyTheStoredDeclineBeforeIt(t *testing.T) {
	t.Parallel()
	for name, saga := range map[string]func(context.Context) error{
		"the decline came later": func(ctx context.Context) error {
			_ = failedStep(ctx, "look up points", context.DeadlineExceeded)
			return failedStep(ctx, "card", errDeclined)
		},
		"another run would try the last card again": func(ctx context.Context) error {
			_ = failedStep(ctx, "gift card", fmt.Errorf("gift card: %w", errDeclined))
			_ = failedStep(ctx, "look up points", context.DeadlineExceeded)
			return failedStep(ctx, "card", fmt.Errorf("card: %w", errDeclined))
		},
		"the saga handed its refund to a person": func(ctx context.Context) error {
			_ = failedStep(ctx, "book", errDeclined)
			_ = failedStep(ctx, "refund", context.DeadlineExceeded)
			return idem.Permanent(errors.New("support will refund you"))
		},
	} {
		if !isAnswer(t, memoryOperation(t, idem.AtLeastOnce, namesDeclined), saga) {
			t.Errorf("%s: the failure isn't stored", name)
		}
	}
}
