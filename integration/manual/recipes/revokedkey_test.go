package recipes_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

// These tests follow "Work through an incident" in settle-an-unknown-outcome.md. A process loses
// its store just after its claim arrives, and revokes that claim once it reconnects, although the
// key is listed as unknown by then.

// strandedOrder is an order whose first call never ran its function.
type strandedOrder struct {
	cutOffStore *spy.Driver
	payments    *idem.Operation // in another process, which reaches the store
	retry       func() bool     // reports whether the caller considers the order finished
	charges     int
}

// orderCallers are the ways to pay for the order, whose key is "order-7" in the scope "charge".
var orderCallers = map[string]func(*testing.T, *idem.Operation, func()) func() bool{
	"client": func(t *testing.T, op *idem.Operation, charge func()) func() bool {
		t.Helper()
		return func() bool {
			return idem.Do(t.Context(), "order-7", func(context.Context) error { charge(); return nil }, idem.On(op), idem.WithScope("charge")) == nil
		}
	},
	"consumer": func(t *testing.T, op *idem.Operation, charge func()) func() bool {
		t.Helper()
		handle := must(idemqueue.Handler(op, "charge", idem.KeyOf(func(id string) string { return id }),
			func(context.Context, string) error { charge(); return nil }))
		return func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return handle(ctx, "order-7").Action == idemqueue.Ack
		}
	},
	"resumable function": func(t *testing.T, op *idem.Operation, charge func()) func() bool {
		t.Helper()
		pay := must(idem.Wrap(op, "charge", idem.KeyOf(func(id string) string { return id }),
			func(context.Context, string) (struct{}, error) { charge(); return struct{}{}, nil }, idem.Resumable()))
		return func() bool { return testenv.ErrorOf(pay(t.Context(), "order-7")) == nil }
	},
}

func onStrandedOrders(t *testing.T, test func(*testing.T, *strandedOrder)) {
	t.Helper()
	for name, newCaller := range orderCallers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				// The reconciler is required for a resumable function, and its provider can't say
				// what happened.
				reconcile := []idem.OperationOption{
					idem.WithReconcileAfter(time.Minute),
					idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.Outcome{}, errors.New("no lookup") }),
				}
				store := spy.New(t)
				o := &strandedOrder{cutOffStore: &spy.Driver{Store: store.Store, ClaimHooks: []spy.Hook{spy.Loses}, ReleaseHook: spy.Fails}}
				for range 100 {
					o.cutOffStore.ClaimHooks = append(o.cutOffStore.ClaimHooks, spy.Fails)
				}
				o.payments = stores.Operation(t, "payments", store, idem.AtMostOnce, reconcile...)
				o.retry = newCaller(t, o.payments, o.charge)

				newCaller(t, stores.Operation(t, "payments", o.cutOffStore, idem.AtMostOnce, reconcile...), o.charge)()
				time.Sleep(15 * time.Minute)
				o.wantUnknown(t, 1)
				test(t, o)

				for _, delay := range []time.Duration{0, 7 * 24 * time.Hour} {
					time.Sleep(delay)
					if finished := o.retry(); !finished || o.charges != 1 {
						t.Errorf("after %v: got finished=%v and %d charges, want a finished order and 1 charge", delay, finished, o.charges)
					}
				}
			})
		})
	}
}

func (o *strandedOrder) charge() { o.charges++ }

func (o *strandedOrder) reconnect() {
	o.cutOffStore.Set(&o.cutOffStore.ReleaseHook, nil)
	time.Sleep(time.Minute)
}

// payByHand records the outcome first, and pays only if that worked.
func (o *strandedOrder) payByHand(ctx context.Context) error {
	if err := o.payments.Resolve(ctx, "order-7", idem.Succeeded(struct{}{}), idem.WithScope("charge")); err != nil {
		return err
	}
	o.charge()
	return nil
}

func (o *strandedOrder) wantUnknown(t *testing.T, want int) {
	t.Helper()
	got := 0
	for _, err := range o.payments.Unknown(t.Context()) {
		testenv.Must(t, err)
		got++
	}
	if got != want {
		t.Errorf("got %d unknown outcomes, want %d", got, want)
	}
}

func TestOrderThatWasRecordedAndPaidByHandIsNotFreedByALateRevocation(t *testing.T) {
	t.Parallel()
	onStrandedOrders(t, func(t *testing.T, o *strandedOrder) {
		t.Helper()
		testenv.Must(t, o.payByHand(t.Context()))
		o.reconnect()
	})
}

func TestRevokedOrderStaysListedAndIsPaidOnceByHandOrByItsRetry(t *testing.T) {
	t.Parallel()
	for _, paysByHand := range []bool{true, false} {
		onStrandedOrders(t, func(t *testing.T, o *strandedOrder) {
			t.Helper()
			o.reconnect()
			o.wantUnknown(t, 1)
			if paysByHand {
				testenv.Must(t, o.payByHand(t.Context()))
			} else {
				o.retry()
			}
			o.wantUnknown(t, 0)
		})
	}
}
