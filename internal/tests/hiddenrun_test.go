package tests_test

import (
	"context"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type routerKey struct{}

// routersOwn returns a context that hides the values of the request's, as gin's and Fiber's do.
func routersOwn(request context.Context) context.Context {
	return context.WithValue(context.Background(), routerKey{}, request)
}

func requestBehindRouter(ctx context.Context) context.Context {
	request, _ := ctx.Value(routerKey{}).(context.Context)
	return request
}

func TestRoutersOwnContextIsRefusedWhereItIsUnsafe(t *testing.T) {
	t.Parallel()
	nestedCall := func(ctx context.Context, other *outbox) error { return idem.Do(ctx, "13", nothing, idem.On(other.op)) }
	job := func(ctx context.Context, other *outbox) error { return other.publish(ctx, idem.JoinKey("north", "13")) }
	forget := func(ctx context.Context, other *outbox) error { return other.op.Forget(ctx, "13") }
	ledger := stores.Operation(t, "ledger", inMemoryTransactions{spy.New(t)}, idem.ExactlyOnce, idem.WithUniqueKeys())
	transaction := func(ctx context.Context, _ *outbox) error { return idem.Do(ctx, "13", nothing, idem.On(ledger)) }
	hook := func(ctx context.Context, _ *outbox) error { return idem.AfterCommit(ctx, func(context.Context) {}) }
	request := func(purpose string) func(context.Context, *outbox) error {
		return func(ctx context.Context, _ *outbox) error {
			return testenv.ErrorOf(enlist.OutgoingKey(idem.ContextWithPurpose(ctx, purpose)))
		}
	}

	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		use       func(context.Context, *outbox) error
		remedy    string // what the refusal names, or "" if the use is safe
	}{
		"nested call without a scope":  {idem.AtLeastOnce, nestedCall, "WithUniqueKeys"},
		"job in a transaction":         {idem.ExactlyOnce, job, "pass the context"},
		"job without a transaction":    {idem.AtLeastOnce, job, ""},
		"Forget in a transaction":      {idem.ExactlyOnce, forget, "pass the context"},
		"Forget without a transaction": {idem.AtLeastOnce, forget, ""},
		"transaction in a transaction": {idem.ExactlyOnce, transaction, "pass the context"},
		"transaction on its own":       {idem.AtLeastOnce, transaction, ""},
		"hook in a transaction":        {idem.ExactlyOnce, hook, ""},
		"hook without a transaction":   {idem.AtLeastOnce, hook, ""},
		"request with a purpose":       {idem.AtLeastOnce, request("charge"), "pass the context"},
		"request without a purpose":    {idem.AtLeastOnce, request(""), "ContextWithPurpose"},
		"request that never repeats":   {idem.AtMostOnce, request("charge"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var store driver.Driver = stores.Memory(t)
			if row.guarantee == idem.ExactlyOnce {
				store = allstores.Open(t, testenv.SQLite)
			}
			observer, hazards := operations.CollectingTexts(idem.NoticeHazard)
			other := newOutbox(t, stores.Memory(t), observer)

			err := idem.Do(t.Context(), "k", func(ctx context.Context) error {
				return row.use(routersOwn(ctx), other)
			}, idem.On(operationOn(t, store, row.guarantee, observer)), idem.WithScope("north"))
			testenv.Must(t, other.op.Drain(t.Context()))

			wantHazards := 0
			if row.remedy == "" {
				testenv.Must(t, err)
			} else {
				wantRefusal(t, err, row.remedy, "serve-http.md#if-you-pass-the-routers-own-context")
				other.want(t)
				wantHazards = 1
			}
			if len(*hazards) != wantHazards {
				t.Errorf("got the hazards %q, want %d", *hazards, wantHazards)
			}
		})
	}
}

func TestAfterCommitWaitsForTheTransactionThatTheRoutersContextHides(t *testing.T) {
	t.Parallel()
	op := operationOn(t, allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
	for key, result := range map[string]error{"committed": nil, "rolled back": errDeclined} {
		ran := false
		_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
			testenv.Must(t, idem.AfterCommit(routersOwn(ctx), func(context.Context) { ran = true }))
			if ran {
				t.Errorf("%s: the callback ran before the transaction ended", key)
			}
			return result
		}, idem.On(op))
		if want := result == nil; ran != want {
			t.Errorf("%s: the callback ran: %v, want %v", key, ran, want)
		}
	}
}

func TestRoutersOwnContextHidesNoRunOnceItsHandlerReturned(t *testing.T) {
	t.Parallel()
	op, requests := memoryOperation(t, idem.AtLeastOnce), make(chan context.Context, 1)
	testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
		requests <- ctx
		return nil
	}, idem.On(op), idem.WithScope("north")))
	testenv.Must(t, idem.Do(routersOwn(<-requests), "13", nothing, idem.On(op)))
}

func TestUntilDoneCallIsRefusedInATransactionThatTheRoutersContextHides(t *testing.T) {
	t.Parallel()
	pay, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "pay", idem.KeyOf(strings.Clone),
		func(context.Context, string) (int, error) { return 0, nil }, idem.UntilDone())
	testenv.Must(t, err)
	_, err = pay(routersOwn(context.WithValue(t.Context(), driver.TransactionKey{}, "open")), "order-7")
	testenv.WantMessage(t, err, "an UntilDone function was called inside a transaction")
}
