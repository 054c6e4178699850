package driver_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem/driver"
)

// client is the private context key of a database client.
type client string

func (c client) begin(ctx context.Context) context.Context {
	ctx = context.WithValue(ctx, c, true)
	ctx = context.WithValue(ctx, driver.TransactionKey{}, c)
	return driver.WithHider(ctx, func(ctx context.Context) context.Context { return context.WithValue(ctx, c, nil) })
}

func TestTransactionsOfAllClientsAreHidden(t *testing.T) {
	t.Parallel()
	const first, second client = "first", "second"
	ctx := driver.HideTransactions(second.begin(first.begin(t.Context())))

	for _, key := range []any{first, second, driver.TransactionKey{}} {
		if got := ctx.Value(key); got != nil {
			t.Errorf("got %v under the key %v, want nil", got, key)
		}
	}
	if got := driver.HideTransactions(ctx); got != ctx {
		t.Errorf("with nothing left to hide, got the context %v, want %v", got, ctx)
	}
}
