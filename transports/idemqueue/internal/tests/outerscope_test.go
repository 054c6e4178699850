package tests_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestOuterScopeOfAMessageWithoutAKeyIsAHazardButKeepsItsKeys(t *testing.T) {
	t.Parallel()
	log, store := new(testenv.Log), stores.Memory(t)
	orders := stores.Operation(t, "orders", store, idem.AtLeastOnce)
	payments := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	paid := 0
	pay := func(context.Context) error {
		paid++
		return nil
	}
	handle, err := idemqueue.Handler(orders, "pay", idem.KeyOf(func(key string) string { return key }), func(ctx context.Context, _ string) error {
		return idem.Do(ctx, "order-7", pay, idem.On(payments), idem.WithOuterScope())
	}, idemqueue.WithOptionalKey(), idem.WithScope("shop"))
	testenv.Must(t, err)

	for _, c := range []struct {
		key           string
		paid, hazards int
	}{{"with a key", 1, 0}, {"", 2, 1}, {"", 2, 1}} {
		decision := handle(t.Context(), c.key)
		if hazards := log.Lines("hazard", "in a message without a key"); decision.Action != idemqueue.Ack || paid != c.paid || len(hazards) != c.hazards {
			t.Errorf("got %+v after %d payments and the hazards %q, want %+v", decision, paid, hazards, c)
		}
	}
}
