package idemdynamodb_test

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestFailedConditionIsTheFunctionsOwnErrorAndVoidsItsResult(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	op := idem.On(newOperation(t, tab.open(t), idem.ExactlyOnce))
	testenv.Must(t, idem.Do(t.Context(), "first", tab.reserve("1A", errSeatTaken), op))

	res, err := idem.ExecuteResult(t.Context(), "second", func(ctx context.Context) (string, error) {
		return "ticket", tab.reserve("1A", errSeatTaken)(ctx)
	}, op)
	if err != errSeatTaken || !res.Ran || res.Recorded || res.Value != "" { //nolint:errorlint // routers compare errors with ==
		t.Errorf("got %+v, %#v, want a run without a result that returns exactly %v", res, err, errSeatTaken)
	}
}

func TestConditionThatKeepsFailingWithoutAnErrorSuggestsPassingOne(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	op := idem.On(newOperation(t, tab.open(t), idem.ExactlyOnce))
	testenv.Must(t, idem.Do(t.Context(), "first", tab.reserve("1A", nil), op))

	wantError(t, idem.Do(t.Context(), "second", tab.reserve("1A", nil), op), idem.ErrStore, "pass Write a non-nil conditionErr")
}

func TestThrottledCommitIsResentWithoutAnotherRun(t *testing.T) {
	t.Parallel()
	const maxCommits = 8
	tab := newTable(t)
	op := idem.On(newOperation(t, tab.open(t), idem.ExactlyOnce))
	runs := 0
	fn := func(ctx context.Context) error {
		runs++
		return tab.writeEffect(ctx, "key")
	}

	tab.injectInOrder("TransactWriteItems", slices.Repeat([]dynamo.Fault{dynamo.Throttle}, 2*maxCommits-1)...)
	wantError(t, idem.Do(t.Context(), "key", fn, op), idem.ErrStore, "already retried")
	tab.wantEffects(t, "key", 0)
	testenv.Must(t, idem.Do(t.Context(), "key", fn, op))
	tab.wantEffects(t, "key", 1)
	if runs != 2 {
		t.Errorf("two calls ran the function %d times, want 2", runs)
	}
}

func TestInvalidCommitCountsTowardMaxFailures(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	handle, err := idemqueue.Handler(newOperation(t, tab.open(t), idem.ExactlyOnce), "pay", ownKey, func(ctx context.Context, _ string) error {
		return idemdynamodb.Write(ctx, types.TransactWriteItem{}, nil)
	}, idemqueue.WithMaxFailures(2))
	testenv.Must(t, err)

	for _, want := range []idemqueue.Action{idemqueue.Retry, idemqueue.DeadLetter} {
		if d := handle(t.Context(), "key"); d.Action != want || !errors.Is(d.Err, idem.ErrConfig) {
			t.Errorf("got %+v, want %v with ErrConfig", d, want)
		}
	}
}

// moto's reads are always consistent, so only the requests show whether they would be on AWS.
func TestEveryReadOfTheTableIsConsistent(t *testing.T) {
	t.Parallel()
	tab := newTable(t)
	store := tab.open(t)
	op := newOperation(t, store, idem.AtLeastOnce)
	testenv.Must(t, idem.Do(t.Context(), "key", func(ctx context.Context) error {
		return testenv.ErrorOf(idem.Step(ctx, "step", func(context.Context) (int, error) { return 1, nil }))
	}, idem.On(op)))
	testenv.Must(t, op.Drain(t.Context()))
	testenv.Must(t, testenv.ErrorOf(store.Inspect(t.Context(), driver.InspectParams{Key: keyOf("key")})))
	testenv.Must(t, testenv.ErrorOf(store.List(t.Context(), driver.ListParams{Limit: 10})))

	unseen := map[string]bool{"GetItem": true, "Query": true, "Scan": true}
	reads := maps.Clone(unseen)
	for _, r := range tab.proxy.TakeRequests() {
		if !reads[r.Operation] || r.Index != "" {
			continue
		}
		delete(unseen, r.Operation)
		var body dynamo.Object
		testenv.Must(t, json.Unmarshal(r.Body, &body))
		if consistent, _ := body["ConsistentRead"].(bool); !consistent {
			t.Errorf("a %s request lacks ConsistentRead: %s", r.Operation, r.Body)
		}
	}
	if len(unseen) > 0 {
		t.Errorf("the test caused none of these requests: %v", unseen)
	}
}
