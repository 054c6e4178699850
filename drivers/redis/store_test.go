package idemredis_test

import (
	"errors"
	"testing"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
)

func TestOutcomeAboveTheConfiguredLimitIsRefused(t *testing.T) {
	t.Parallel()
	client := &scriptedClient{replies: map[string]idemredis.Reply{"EVALSHA": {Value: int64(1)}}}
	b := client.newStore(t, idemredis.WithMaxOutcome(4))
	for outcome, want := range map[string]error{"paid": nil, "paid!": driver.ErrTooLarge} {
		if _, err := b.Complete(t.Context(), completionOf(claimOf("pay-1"), outcome)); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", outcome, err, want)
		}
	}
}

func TestStoreDoesNotOverlapAnotherKindOfStore(t *testing.T) {
	t.Parallel()
	var other struct{ driver.Driver }
	if new(scriptedClient).newStore(t).Overlaps(driver.OverlapParams{Scope: "payments", Other: other, OtherScope: "payments"}).Overlap {
		t.Error("the stores overlap")
	}
}
