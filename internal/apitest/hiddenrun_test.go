package apitest_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/operations"
	"github.com/idem-go/idem/internal/testenv/spy"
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

func TestRoutersOwnContextIsAcceptedButReportedWhereItIsUnsafe(t *testing.T) {
	t.Parallel()
	nestedCall := func(ctx context.Context, other *outbox) error { return idem.Do(ctx, "13", nothing, idem.On(other.op)) }
	job := func(ctx context.Context, other *outbox) error { return other.publish(ctx, idem.JoinKey("north", "13")) }
	hook := func(ctx context.Context, _ *outbox) error { return idem.AfterCommit(ctx, func(context.Context) {}) }
	request := func(purpose string) func(context.Context, *outbox) error {
		return func(ctx context.Context, _ *outbox) error {
			return testenv.ErrorOf(bridge.KeyOfRun(idem.ContextWithPurpose(ctx, purpose)))
		}
	}

	for name, row := range map[string]struct {
		guarantee idem.Guarantee
		use       func(context.Context, *outbox) error
		hazards   int
	}{
		"nested call without a scope": {idem.AtLeastOnce, nestedCall, 1},
		"job in a transaction":        {idem.ExactlyOnce, job, 1},
		"hook in a transaction":       {idem.ExactlyOnce, hook, 1},
		"hook without a transaction":  {idem.AtLeastOnce, hook, 0},
		"request with a purpose":      {idem.AtLeastOnce, request("charge"), 1},
		"request without a purpose":   {idem.AtLeastOnce, request(""), 0},
		"request that never repeats":  {idem.AtMostOnce, request("charge"), 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var store driver.Driver = stores.Memory(t)
			if row.guarantee == idem.ExactlyOnce {
				store = inMemoryTransactions{spy.New(t)}
			}
			observer, hazards := operations.CollectingTexts(idem.NoticeHazard)
			other := newOutbox(t, stores.Memory(t), observer)

			testenv.Must(t, idem.Do(t.Context(), "k", func(ctx context.Context) error {
				return row.use(routersOwn(ctx), other)
			}, idem.On(operationOn(t, store, row.guarantee, observer)), idem.WithScope("north")))
			testenv.Must(t, other.op.Drain(t.Context()))
			if len(*hazards) != row.hazards {
				t.Errorf("got the hazards %q, want %d", *hazards, row.hazards)
			}
		})
	}
}
