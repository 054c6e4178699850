package idemdynamodb_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// reportOnlyLastReason hides the record's failed condition, because AWS doesn't promise to report
// every item that would fail.
func reportOnlyLastReason(_, output any, err error) (any, error) {
	if canceled, ok := errors.AsType[*types.TransactionCanceledException](err); ok {
		for i := range len(canceled.CancellationReasons) - 1 {
			canceled.CancellationReasons[i].Code = aws.String("None")
		}
	}
	return output, err
}

func TestOvertakenRunReplaysTheWinnerInsteadOfFailing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		oneReason bool
		funcErr   error
		nested    bool
	}{
		"its condition fails":                 {},
		"only its condition is reported":      {oneReason: true},
		"it reads the winner's write":         {funcErr: errSeatTaken},
		"an outer call would store its error": {funcErr: errSeatTaken, nested: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)
			if c.oneReason {
				tab.changeResponses(reportOnlyLastReason)
			}
			slow := idem.On(newOperation(t, tab.open(t), idem.ExactlyOnce))
			fast := idem.On(newOperation(t, tab.open(t), idem.ExactlyOnce))
			reserve := tab.reserve("1A", errSeatTaken)
			tab.injectInOrder("UpdateItem", always(dynamo.Throttle)...) // the slow run can't renew its hold

			overtake := func() error {
				tab.advance(2 * time.Hour)
				_, err := idem.Execute(t.Context(), "key", func(ctx context.Context) (string, error) { return "fast", reserve(ctx) }, fast)
				return err
			}
			overtaken := func(ctx context.Context) (string, error) {
				got, err := idem.Execute(ctx, "key", func(ctx context.Context) (string, error) {
					testenv.Must(t, overtake())
					return "slow", errors.Join(reserve(ctx), c.funcErr)
				}, slow)
				if errors.Is(err, errSeatTaken) {
					return "declined", nil
				}
				return got, err
			}
			call := overtaken
			if c.nested {
				call = func(ctx context.Context) (string, error) { return idem.Execute(ctx, "outer", overtaken, slow) }
			}

			if got, err := call(t.Context()); got != "fast" || err != nil {
				t.Errorf("the overtaken call returned %q, %v, want the winner's result", got, err)
			}
			tab.wantEffects(t, "reservation", 1)
		})
	}
}

func TestFailedConditionIsNotReportedWithoutAConfirmedRollback(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	reserve := tab.reserve("1A", errSeatTaken)
	testenv.Must(t, testenv.ErrorOf(transact(t.Context(), tab.open(t), claimOf("first"), reserve)))

	tab.injectInOrder("PutItem", slices.Concat(faults{dynamo.NoFault}, always(dynamo.FailBefore))...)
	_, err := transact(t.Context(), tab.open(t), claimOf("second"), reserve)
	wantOnly(t, err, driver.ErrConflict)
	if errors.Is(err, errSeatTaken) {
		t.Errorf("got the error %v, want one without %v", err, errSeatTaken)
	}
}
