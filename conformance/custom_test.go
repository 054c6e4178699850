package conformance_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/internal/tiny"
	"github.com/idem-go/idem/driver"
)

// TestCustomDriver runs the suite from an external package, as the author of a driver would.
func TestCustomDriver(t *testing.T) {
	t.Parallel()
	store := func(ctx context.Context) *tiny.Store {
		d, _ := conformance.DriverFrom(ctx)
		return d.(*tiny.Store)
	}
	conformance.Run(t, conformance.Harness{
		Open:      func(testing.TB) driver.Driver { return tiny.New() },
		Effect:    func(ctx context.Context, id string) error { return store(ctx).Effect(ctx, id) },
		Effects:   func(ctx context.Context, id string) (int, error) { return store(ctx).Committed(id), nil },
		Interrupt: func(_ testing.TB, d driver.Driver) { d.(*tiny.Store).Cut() },
		Bubble:    true,
	})
}

// client is a handle that marks its transactions.
type client struct{ *tiny.Store }

type clientKey struct{}

func (c *client) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	return c.Store.Transact(context.WithValue(ctx, clientKey{}, c), p, fn)
}

func TestEffectGetsTheHandleThatRunsItsTransaction(t *testing.T) {
	t.Parallel()
	clientOf := func(ctx context.Context) *client {
		d, _ := conformance.HandleFrom(ctx)
		return d.(*client)
	}
	conformance.Run(t, conformance.Harness{
		Open: func(testing.TB) driver.Driver { return &client{tiny.New()} },
		Peer: func(_ testing.TB, d driver.Driver) driver.Driver { return &client{d.(*client).Store} },
		Effect: func(ctx context.Context, id string) error {
			if ctx.Value(clientKey{}) != clientOf(ctx) {
				return errors.New("another client has begun the transaction")
			}
			return clientOf(ctx).Effect(ctx, id)
		},
		Effects: func(ctx context.Context, id string) (int, error) { return clientOf(ctx).Committed(id), nil },
		Bubble:  true,
	})
}
