package main

// These tests follow docs/how-to/add-a-lookup.md, so leave them out of your copy.

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// version is one release of a service, with the given function.
type version struct {
	payments *idem.Operation
	pay      payFunc
}

func deploy(t *testing.T, store driver.Driver, charge payFunc) version {
	t.Helper()
	payments := stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
	return version{payments, must(idem.Wrap(payments, "charge", idem.KeyOf(func(o Order) string { return o.ID }), charge,
		idem.UntilDone(), idem.WithInputFingerprint("Customer", "Cents")))}
}

func chargeWithoutSteps(client providerClient) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		attempt, _ := idem.FromContext(ctx)
		return client.Charge(ctx, attempt.StepKey("provider"), order)
	}
}

func inStep(charge payFunc) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		return idem.Step(ctx, "charge", func(ctx context.Context) (Receipt, error) { return charge(ctx, order) })
	}
}

func chargeWithLookup(client providerClient) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		send := func(ctx context.Context, key string) (Receipt, error) { return client.Charge(ctx, key, order) }
		return idem.StepWithLookup(ctx, "charge", cards, send, client.Find)
	}
}

func chargeInStepWithFormerKey(client providerClient) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		attempt, _ := idem.FromContext(ctx)
		key := func() string { return attempt.StepKey("provider") } // as before, from the function's Attempt
		receipt, err := idem.Step(ctx, "charge", func(ctx context.Context) (Receipt, error) {
			return client.Charge(ctx, key(), order)
		})
		return receipt, err
	}
}

func lookUpFormerKey(client providerClient) payFunc {
	return func(ctx context.Context, order Order) (Receipt, error) {
		attempt, _ := idem.FromContext(ctx)
		key := func() string { return attempt.StepKey("provider") } // as before, from the function's Attempt
		receipt, err := idem.StepWithLookup(ctx, "charge", cards,
			func(ctx context.Context, _ string) (Receipt, error) { return client.Charge(ctx, key(), order) },
			func(ctx context.Context, _ string) (Receipt, bool, error) { return client.Find(ctx, key()) })
		return receipt, err
	}
}

var annsOrder = Order{ID: "order-7", Customer: "ann", Cents: 500}

func TestPendingChargeIsMadeOnceAcrossTheDeploymentOfALookup(t *testing.T) {
	t.Parallel()
	for name, recipes := range map[string]struct {
		before, after func(providerClient) payFunc
		addsLookup    bool
	}{
		"from a step": {func(c providerClient) payFunc { return inStep(chargeWithoutSteps(c)) }, chargeWithLookup, true},
		"first deployment for a function without steps":  {chargeWithoutSteps, chargeInStepWithFormerKey, false},
		"second deployment for a function without steps": {chargeInStepWithFormerKey, lookUpFormerKey, true},
	} {
		// The first two calls lose their replies, and the last one comes after the delay.
		for _, order := range []string{"old old new", "old new new", "new old new", "new new old", "new new new"} {
			for _, delay := range []time.Duration{time.Hour, 3 * day} {
				t.Run(fmt.Sprint(name, "/", order, "/", delay), func(t *testing.T) {
					t.Parallel()
					synctest.Test(t, func(t *testing.T) {
						store, b := stores.Memory(t), newBank()
						versions := map[string]version{"old": deploy(t, store, recipes.before(b)), "new": deploy(t, store, recipes.after(b))}
						var first, second, last string
						must(fmt.Sscan(order, &first, &second, &last))

						b.isSilent = true
						_, _ = versions[first].pay(t.Context(), annsOrder)
						_, _ = versions[second].pay(t.Context(), annsOrder)
						b.isSilent = false
						time.Sleep(delay)
						_, _ = versions[last].pay(t.Context(), annsOrder)
						time.Sleep(2 * time.Hour)
						_, err := versions[last].pay(t.Context(), annsOrder)

						mayAwaitOperator := delay > day && (order != "new new new" || !recipes.addsLookup) && errors.Is(err, idem.ErrOutcomeUnknown)
						if n := b.charges(annsOrder.ID); n != 1 || err != nil && !mayAwaitOperator {
							t.Errorf("got %d charges and %v, want one charge that's finished, or unknown after the window", n, err)
						}
					})
				})
			}
		}
	}
}

// withoutKeys makes a bank pay every request.
type withoutKeys struct {
	*bank

	requests *int
}

func (b withoutKeys) Charge(ctx context.Context, key string, order Order) (Receipt, error) {
	*b.requests++
	return b.bank.Charge(ctx, key, order)
}

func TestNestedCallIsReplacedByALookupInTwoDeployments(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, store, b := t.Context(), stores.Memory(t), withoutKeys{newBank(), new(int)}
		transfers := stores.Operation(t, "transfers", store, idem.AtMostOnce, idem.WithReconcileAfter(10*time.Minute),
			idem.WithReconcile(func(ctx context.Context, reference string) (idem.Outcome, error) {
				receipt, found, err := b.Find(ctx, reference)
				if !found {
					return idem.NotRun(), err
				}
				return idem.Succeeded(receipt), err
			}))
		nested := func(ctx context.Context, reference string, order Order) (Receipt, error) {
			return idem.Execute(ctx, reference, func(ctx context.Context) (Receipt, error) { return b.Charge(ctx, reference, order) }, idem.On(transfers))
		}
		withLookup := func(send func(context.Context, string, Order) (Receipt, error)) version {
			return deploy(t, store, func(ctx context.Context, order Order) (Receipt, error) {
				return idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "provider", SearchLag: 10 * time.Minute},
					func(ctx context.Context, reference string) (Receipt, error) { return send(ctx, reference, order) }, b.Find)
			})
		}
		old := deploy(t, store, inStep(func(ctx context.Context, order Order) (Receipt, error) {
			attempt, _ := idem.FromContext(ctx)
			return nested(ctx, attempt.StepKey("provider"), order)
		}))
		both, lookupOnly := withLookup(nested), withLookup(b.Charge)

		for i, test := range []struct {
			begins, finishes version
			needsOperator    bool
		}{{old, both, true}, {both, old, false}, {both, lookupOnly, false}, {lookupOnly, both, false}} {
			order := Order{ID: fmt.Sprint("order-", i), Customer: "ann", Cents: 500}
			b.isSilent = true
			_, _ = test.begins.pay(ctx, order)
			b.isSilent = false
			_, _ = test.finishes.pay(ctx, order)
			time.Sleep(time.Hour)

			_, err := test.finishes.pay(ctx, order)
			if test.needsOperator {
				if !errors.Is(err, idem.ErrOutcomeUnknown) {
					t.Errorf("%s: got %v, want an unknown outcome", order.ID, err)
				}
				testenv.Must(t, test.finishes.payments.Resolve(ctx, order.ID, idem.NotRun(), idem.WithScope("charge")))
				_, err = test.finishes.pay(ctx, order)
			}
			if err != nil || *b.requests != i+1 {
				t.Errorf("%s: got %v after %d transfers, want one for each of %d orders", order.ID, err, *b.requests, i+1)
			}
		}
	})
}
