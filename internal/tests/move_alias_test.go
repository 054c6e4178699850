package tests_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func executeOnBothStores[T any](
	ctx context.Context, oldOp, newOp *idem.Operation,
	customer, key string, fn func(context.Context) (T, error),
) (T, error) {
	scope := idem.WithScope(customer)
	onOldStore := func(ctx context.Context) (T, error) {
		return idem.Execute(ctx, key, fn, idem.On(oldOp), scope)
	}
	return idem.Execute(ctx, key, onOldStore, idem.On(newOp), scope)
}

// serviceVersion is one deployed version of a service that moves its alias.
type serviceVersion func(ctx context.Context, key string, fn func(context.Context) (string, error)) (string, error)

// versionsOfAMove returns the versions before, during, and after the move. Each has its own
// operations, as a process would.
func versionsOfAMove(t *testing.T, oldStore, newStore driver.Driver, log *testenv.Log) (before, during, after serviceVersion) {
	t.Helper()
	open := func(store driver.Driver) *idem.Operation {
		op, err := idem.New("payments", store, idem.AtLeastOnce, idem.ReplayableSentinel("declined", errDeclined), idem.WithLogger(log.Logger()))
		testenv.Must(t, err)
		t.Cleanup(func() { testenv.Must(t, op.Drain(context.WithoutCancel(t.Context()))) })
		return op
	}
	onOneStore := func(op *idem.Operation) serviceVersion {
		return func(ctx context.Context, key string, fn func(context.Context) (string, error)) (string, error) {
			return idem.Execute(ctx, key, fn, idem.On(op), idem.WithScope("ann"))
		}
	}
	oldOp, newOp := open(oldStore), open(newStore)
	during = func(ctx context.Context, key string, fn func(context.Context) (string, error)) (string, error) {
		return executeOnBothStores(ctx, oldOp, newOp, "ann", key, fn)
	}
	return onOneStore(open(oldStore)), during, onOneStore(open(newStore))
}

func TestAliasMovesToAnotherStoreWhileTwoVersionsRun(t *testing.T) {
	t.Parallel()
	for name, move := range map[string]struct{ from, to testenv.Name }{
		"memory to SQLite":    {stores.InMemory, testenv.SQLite},
		"Redis to PostgreSQL": {testenv.Redis, testenv.Postgres},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var log testenv.Log
			before, during, after := versionsOfAMove(t, allstores.Open(t, move.from), allstores.Open(t, move.to), &log)

			checkVersionsShareRequests(t, "before, then during", before, during)
			checkVersionsShareRequests(t, "during, then before", during, before)
			checkVersionsShareRequests(t, "during, then after", during, after)
			checkVersionsShareRequests(t, "after, then during", after, during)
			if lines := log.Lines("hazard"); len(lines) > 0 {
				t.Errorf("got the warnings %q, want none", lines)
			}
		})
	}
}

// checkVersionsShareRequests sends requests to the first version, and their retries to the second.
func checkVersionsShareRequests(t *testing.T, name string, first, second serviceVersion) {
	t.Helper()
	ctx := t.Context()
	mustNotRun := func(context.Context) (string, error) {
		t.Errorf("%s: the retry ran the function again", name)
		return "", nil
	}

	_, err := first(ctx, name+" paid", func(context.Context) (string, error) {
		if _, err := second(ctx, name+" paid", mustNotRun); !errors.Is(err, idem.ErrInProgress) {
			t.Errorf("%s: a concurrent retry returned %v, want ErrInProgress", name, err)
		}
		return "receipt-1", nil
	})
	testenv.Must(t, err)
	if got, err := second(ctx, name+" paid", mustNotRun); got != "receipt-1" || err != nil {
		t.Errorf("%s: the retry returned %q, %v, want receipt-1", name, got, err)
	}

	_, _ = first(ctx, name+" declined", func(context.Context) (string, error) { return "", errDeclined })
	for range 2 { // the first retry may copy the failure to the new store
		if _, err := second(ctx, name+" declined", mustNotRun); !errors.Is(err, errDeclined) {
			t.Errorf("%s: the retry returned %v, want the decline", name, err)
		}
	}

	var sent []string
	timeOut := func(ctx context.Context) (string, error) {
		run, _ := idem.FromContext(ctx)
		sent = append(sent, run.StepKey("provider"))
		return "", context.DeadlineExceeded
	}
	_, _ = first(ctx, name+" timed out", timeOut)
	_, _ = second(ctx, name+" timed out", timeOut)
	if len(sent) != 2 || sent[0] != sent[1] {
		t.Errorf("%s: the provider received the keys %q, want the same key twice", name, sent)
	}
}
