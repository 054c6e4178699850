package main

import (
	"context"
	"log/slog"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
)

func TestPaymentIsFinishedAfterEveryFault(t *testing.T) {
	t.Parallel()
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		services := map[string]*idemtest.Effect{}
		for _, name := range []string{"charge", "order", "mail"} {
			services[name] = p.Effect(name, idemtest.Keyed())
		}
		s := &server{send: func(ctx context.Context, service, key, _ string) (string, error) {
			return services[service].Do(ctx, key)
		}}

		quiet := idem.WithLogger(slog.New(slog.DiscardHandler))
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, quiet)
		p.Must(err)
		pay, err := idem.Wrap(payments, "pay", idem.KeyOf(func(o Order) string { return o.ID }), s.pay, idem.Resumable())
		p.Must(err)
		p.Resume(payments)
		return idemtest.Func(func(ctx context.Context) (string, error) { return pay(ctx, Order{ID: "order-7", Cents: 500}) })
	})
}
