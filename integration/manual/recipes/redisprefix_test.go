package recipes_test

import (
	"context"
	"errors"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// The prefix isn't part of a StepKey, so the provider hides the second run for as long as it
// remembers its keys.
func TestNewRedisPrefixChargesAgainOnceTheProviderForgetsItsKeys(t *testing.T) {
	t.Parallel()
	for prefix, wantCharges := range map[string]string{
		"idem:":   "tea, cake, jam",
		"idem:{}": "tea, cake, jam, cake, jam",
		"idem":    "tea, cake, jam, cake, jam",
	} {
		t.Run(prefix, func(t *testing.T) {
			t.Parallel()
			place := allstores.NewPlace(t, testenv.Redis)
			client := must(rueidis.NewClient(rueidis.MustParseURL(place.DSN)))
			t.Cleanup(client.Close)
			bank := new(provider)
			pay := func(ctx context.Context, order string) (string, error) { return bank.pay(stepKey(ctx), order) }
			send := func(prefix, order string) error {
				store := must(idemredis.New(client, idemredis.WithPrefix(place.Table+":"+prefix)))
				return testenv.ErrorOf(executeOn(stores.Operation(t, "orders", store, idem.AtMostOnce), pay)(t.Context(), order))
			}

			bank.next(none, none, lostReply)
			testenv.Must(t, send("idem:", "tea"))
			testenv.Must(t, send("idem:", "cake"))
			expect(t, "the third order timed out", errors.Is(send("idem:", "jam"), errTimeout), true)

			testenv.Must(t, send(prefix, "tea"))
			bank.forgetKeys()
			testenv.Must(t, send(prefix, "cake"))
			expect(t, "its outcome is still unknown", errors.Is(send(prefix, "jam"), idem.ErrOutcomeUnknown), prefix == "idem:")
			expect(t, "charges", bank.charges(), wantCharges)
		})
	}
}
