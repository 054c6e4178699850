package recipes_test

// This file has the guides' programs that several recipes are followed in.

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

type payout struct{ Customer, Key, Item string }

func (p payout) key() string { return idem.JoinKey(p.Customer, p.Key) }

var teaPayout = payout{Customer: "ann", Key: "p7", Item: "tea"}

// A saga is the one of build-a-saga.md, which reserves funds, pays, and then books or releases them.
type saga struct {
	*process
	payouts, ledgerOp *idem.Operation
	payOut            func(context.Context, payout) (string, error)

	pay       func(ctx context.Context, item string) (string, error)
	afterBook func() // runs right after the "book" step commits, before the step is stored
}

func (s *shop) startSaga(opts ...idem.WrapOption) *saga {
	p := s.start()
	g := &saga{process: p, payouts: p.op("payouts", idem.AtLeastOnce, declines), ledgerOp: p.op("ledger", idem.ExactlyOnce), afterBook: func() {}}
	g.pay = func(ctx context.Context, item string) (string, error) { return s.bank.pay(stepKey(ctx), item) }
	opts = append(opts, idem.Resumable(), idem.WithInputFingerprint(), idem.WithoutCancel())
	g.payOut = must(idem.Wrap(g.payouts, "pay out", idem.KeyOf(payout.key), g.run, opts...))
	return g
}

func (g *saga) run(ctx context.Context, in payout) (string, error) {
	if err := bookStep(ctx, g.ledgerOp, "reserve"); err != nil {
		return "", err
	}
	payment, err := idem.Step(ctx, "pay", func(ctx context.Context) (string, error) { return g.pay(ctx, in.Item) })
	if errors.Is(err, errDeclined) {
		if err := bookStep(ctx, g.ledgerOp, "release"); err != nil {
			return "", err
		}
	}
	if err != nil {
		return "", err
	}
	return idem.StepOn(ctx, g.ledgerOp, "book", func(ctx context.Context) (string, error) {
		return payment, errors.Join(book(ctx, "book"), idem.AfterCommit(ctx, func(context.Context) { g.afterBook() }))
	})
}

// request returns the status that the guide's handler responds with.
func (g *saga) request(in payout) int {
	return sagaStatus(g.untilCrash(func() error { return testenv.ErrorOf(g.payOut(g.ctx, in)) }))
}

func sagaStatus(err error) int {
	var stored *idem.ReplayedError
	switch {
	case err == nil:
		return http.StatusOK
	case errors.Is(err, errDeclined):
		return http.StatusPaymentRequired
	case errors.Is(err, idem.ErrMismatch):
		return http.StatusUnprocessableEntity
	case errors.As(err, &stored):
		return http.StatusGone
	}
	return http.StatusServiceUnavailable
}

// giveUp has Resume fail to reach the provider for more than a day, which leaves the payout's
// outcome unknown.
func (g *saga) giveUp() {
	g.t.Helper()
	pay := g.pay
	g.pay = func(context.Context, string) (string, error) { return "", errTimeout }
	g.resume(13*time.Hour, 2, g.payouts)
	g.pay = pay
	expect(g.t, "unknown outcomes", g.listed("unknown"), []string{teaPayout.key()})
}

// payAtMostOnce makes the payment its own AtMostOnce call, for a provider without idempotency keys.
func (g *saga) payAtMostOnce(opts ...idem.OperationOption) (payments *idem.Operation) {
	payments = g.op("payments", idem.AtMostOnce, append(opts, declines)...)
	g.pay = func(ctx context.Context, item string) (string, error) {
		return idem.Execute(ctx, stepKey(ctx), func(context.Context) (string, error) {
			return g.bank.pay(testenv.UniqueName(), item)
		}, idem.On(payments))
	}
	return payments
}

type shipment struct{ Key, Address string }

// A shipper has a job that books a payment and then ships, like the inbox of examples/webhooks. If
// the provider declines the address, the job becomes a dead letter.
type shipper struct {
	*process
	jobs    *idem.Operation
	enqueue func(context.Context, shipment) error
	ship    func(ctx context.Context, address string) error
}

func (s *shop) startShipper(name string, opts ...idem.WrapOption) *shipper {
	p := s.start()
	ledger := p.op("ledger", idem.ExactlyOnce)
	j := &shipper{process: p, jobs: p.op("jobs", idem.AtLeastOnce, declines, idem.WithFailureRetention(31*day))}
	j.ship = func(ctx context.Context, address string) error {
		return testenv.ErrorOf(s.bank.pay(stepKey(ctx), address))
	}
	j.enqueue = must(idem.Later(j.jobs, name, idem.KeyOf(func(in shipment) string { return in.Key }),
		func(ctx context.Context, in shipment) error {
			if err := bookStep(ctx, ledger, "book"); err != nil {
				return err
			}
			return j.ship(ctx, in.Address)
		}, append(opts, idem.WithUniqueKeys(), idem.WithoutFingerprint())...))
	return j
}

// submit enqueues a job and waits for its first run.
func (j *shipper) submit(key, address string) {
	j.t.Helper()
	testenv.Must(j.t, j.enqueue(j.ctx, shipment{Key: key, Address: address}))
	j.settle(j.jobs)
}

// unlessDeclined returns want, or instead if the fault is a decline.
func unlessDeclined[T any](f fault, want, instead T) T {
	if f == decline {
		return instead
	}
	return want
}

// resolveKey runs idem resolve as a script would.
func (s *shop) resolveKey(key string, flags ...string) {
	s.t.Helper()
	s.idem(append([]string{"resolve", key, "--why", "asked the provider", "--yes"}, flags...)...)
}
