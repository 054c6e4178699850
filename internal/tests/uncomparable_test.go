package tests_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/idem-go/idem"
)

// Comparing two values of one of these types with == panics. For anyDetailError, that depends on
// its field's value.
type (
	reasonListError struct{ Reasons []string }
	fieldMapError   map[string]string
	anyDetailError  struct{ Detail any }
)

func (reasonListError) Error() string { return "declined" }
func (fieldMapError) Error() string   { return "declined" }
func (anyDetailError) Error() string  { return "declined" }

func TestFailedRefundIsRetriedBesideADeclineThatIsNotComparable(t *testing.T) {
	t.Parallel()
	checkRefundIsRetried(t, reasonListError{[]string{"funds"}})
	checkRefundIsRetried(t, fieldMapError{"iban": "closed"})
	checkRefundIsRetried(t, anyDetailError{[]any{"funds"}})
}

func checkRefundIsRetried[E error](t *testing.T, decline E) {
	t.Helper()
	saga := func(ctx context.Context) error {
		var found E
		if err := failedStep(ctx, "pay", fmt.Errorf("pay: %w", decline)); !errors.As(err, &found) {
			t.Errorf("got %v, want a %T", err, decline)
		}
		return errors.Join(found, failedStep(ctx, "refund", context.DeadlineExceeded))
	}
	if isAnswer(t, memoryOperation(t, idem.AtLeastOnce, idem.Replayable[E]("declined")), saga) {
		t.Errorf("the %T was stored, want the refund to be retried", decline)
	}
}

func TestSentinelThatHoldsASliceIsMatchedAndHidesNoOtherError(t *testing.T) {
	t.Parallel()
	sentinel, other := anyDetailError{[]string{"funds"}}, anyDetailError{[]string{"outage"}}
	for name, row := range map[string]struct {
		err      error
		isStored bool
	}{
		"the sentinel":                   {fmt.Errorf("pay: %w", sentinel), true},
		"another value":                  {other, false},
		"another value before a decline": {errors.Join(other, errDeclined), true},
	} {
		op := memoryOperation(t, idem.AtLeastOnce, idem.ReplayableSentinel("funds", sentinel), idem.ReplayableSentinel("declined", errDeclined))
		if got := isAnswer(t, op, func(context.Context) error { return row.err }); got != row.isStored {
			t.Errorf("%s: stored is %v, want %v", name, got, row.isStored)
		}
	}
}
