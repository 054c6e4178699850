package idemdynamodb_test

import (
	"context"
	"errors"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
)

// During a long outage, the SDK exhausts its retry quota, stops retrying, and returns a different
// kind of error.
func TestExhaustedRetryQuotaDoesNotHideWhatAWriteMayHaveDone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault   dynamo.Fault
		want    error
		effects int
	}{
		"throttling":            {dynamo.Throttle, driver.ErrBusy, 0},
		"a lost reply":          {dynamo.LoseReply, driver.ErrUnknown, 1},
		"a 500 after the write": {dynamo.FailAfter, driver.ErrUnknown, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tab := newTable(t)

			tab.injectInOrder("PutItem", always(c.fault)...)
			_, err := tab.openWith(t, tab.clientWithExhaustedQuota()).Claim(t.Context(), claimOf("claim"))
			wantOnly(t, err, c.want)

			tab.injectInOrder("TransactWriteItems", always(c.fault)...)
			_, err = transact(t.Context(), tab.openWith(t, tab.clientWithExhaustedQuota()), claimOf("commit"), tab.effect("commit"))
			wantOnly(t, err, c.want)
			tab.wantEffects(t, "commit", c.effects)
		})
	}
}

// clientWithExhaustedQuota returns a client whose default retryer has no retries left.
func (tab *table) clientWithExhaustedQuota() *dynamodb.Client {
	retryer := retry.NewStandard()
	for range retry.DefaultRetryRateTokens {
		_, _ = retryer.GetRetryToken(context.Background(), errors.New("earlier failure"))
	}
	return dynamodb.New(tab.options, func(o *dynamodb.Options) { o.Retryer = retryer })
}
