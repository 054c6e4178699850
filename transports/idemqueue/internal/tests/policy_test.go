package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestOperationsPolicyCacheIsRefusedUnlessTheHandlerHasAPolicy(t *testing.T) {
	t.Parallel()
	cache := idem.WithFailurePolicy(idem.PolicyCache)
	derived, err := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce).With(cache)
	testenv.Must(t, err)
	handle := func(context.Context, message) error { return nil }
	process := func(context.Context, message) (int, error) { return 0, nil }

	for _, op := range []*idem.Operation{stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, cache), derived} {
		for name, err := range map[string]error{
			"Handler":      testenv.ErrorOf(idemqueue.Handler(op, "charge", keyOf, handle, idem.WithWait(0), byCents)),
			"Processor":    testenv.ErrorOf(idemqueue.Processor(op, "charge", keyOf, process, byCents)),
			"BatchHandler": testenv.ErrorOf(idemqueue.BatchHandler(op, "charge", keyOf, handle, byCents)),
			"Listener":     testenv.ErrorOf(idemevent.Listener(op, "charge", handle, idemevent.WithKey(keyOf))),
		} {
			if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "its own WithFailurePolicy") {
				t.Errorf("%s: got %v, want ErrConfig that asks for a policy", name, err)
			}
		}
	}
}

func TestDeclinedMessageRunsAgainUnlessItsHandlerHasPolicyCache(t *testing.T) {
	t.Parallel()
	cache, release := idem.WithFailurePolicy(idem.PolicyCache), idem.WithFailurePolicy(idem.PolicyRelease)
	for name, c := range map[string]struct {
		onOperation []idem.OperationOption
		onHandler   []idem.WrapOption
		want        idemqueue.Action
		wantRuns    int
	}{
		"no policy":         {nil, nil, idemqueue.Ack, 2},
		"only the handler":  {nil, []idem.WrapOption{cache}, idemqueue.DeadLetter, 1},
		"both cache":        {[]idem.OperationOption{cache}, []idem.WrapOption{cache}, idemqueue.DeadLetter, 1},
		"handler overrides": {[]idem.OperationOption{cache}, []idem.WrapOption{release}, idemqueue.Ack, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			orders := consumeOn(t, stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, c.onOperation...), c.onHandler...)
			orders.end = func() error { return idem.Permanent(errBroken) }
			orders.wants(t, message{Header: "k"}, idemqueue.DeadLetter, 1)
			orders.end = func() error { return nil }
			orders.wants(t, message{Header: "k"}, c.want, c.wantRuns)
		})
	}
}
