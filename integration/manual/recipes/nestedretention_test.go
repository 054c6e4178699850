package recipes_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
)

type orderFunc = func(ctx context.Context, order string) error

// nestedWork has the ways in which a job can charge an order under another operation, and then ship
// it.
var nestedWork = map[string]func(nested *idem.Operation, charge, ship orderFunc) orderFunc{
	"call": func(nested *idem.Operation, charge, ship orderFunc) orderFunc {
		return inSequence(nestedCall(nested, charge), ship)
	},
	"call in a step": func(nested *idem.Operation, charge, ship orderFunc) orderFunc {
		return inSequence(func(ctx context.Context, order string) error {
			return testenv.ErrorOf(idem.Step(ctx, "charge", func(ctx context.Context) (bool, error) {
				return true, nestedCall(nested, charge)(ctx, order)
			}))
		}, ship)
	},
	"job": func(nested *idem.Operation, charge, ship orderFunc) orderFunc {
		return inSequence(must(idem.Later(nested, "charge", orderAsKey, charge)), ship)
	},
	"listener": func(nested *idem.Operation, charge, ship orderFunc) orderFunc {
		events := must(idemevent.NewDispatcher(nested, idemevent.WithKey(orderAsKey)))
		must(events, events.Listen("charge", charge))
		must(events, events.Listen("ship", ship))
		return events.Dispatch
	},
}

func nestedCall(op *idem.Operation, fn orderFunc) orderFunc {
	return func(ctx context.Context, order string) error {
		return idem.Do(ctx, order, func(ctx context.Context) error { return fn(ctx, order) }, idem.On(op))
	}
}

func inSequence(first, second orderFunc) orderFunc {
	return func(ctx context.Context, order string) error {
		if err := first(ctx, order); err != nil {
			return err
		}
		return second(ctx, order)
	}
}

// A warehouseOutage keeps a job from shipping its order until a given time.
type warehouseOutage struct {
	store              driver.Driver
	ends               time.Time
	charges, shipments atomic.Int64
	retain             time.Duration // if it's set, the charge passes it to Attempt.Retain
}

// serve starts a version of the service, receives the order, and retries its job every hour for the
// given time.
func (o *warehouseOutage) serve(t *testing.T, work string, d time.Duration, nestedOpts ...idem.OperationOption) {
	t.Helper()
	quiet := idem.WithLogger(new(testenv.Log).Logger())
	orders := stores.Operation(t, "orders", o.store, idem.AtLeastOnce, quiet)
	nested := stores.Operation(t, "payments", o.store, idem.AtLeastOnce, append(nestedOpts, quiet)...)

	charge := func(ctx context.Context, _ string) error {
		if o.retain > 0 {
			attempt, _ := idem.FromContext(ctx)
			testenv.Must(t, attempt.Retain(o.retain))
		}
		o.charges.Add(1)
		return nil
	}
	ship := func(context.Context, string) error {
		if time.Now().Before(o.ends) {
			return errTimeout
		}
		o.shipments.Add(1)
		return nil
	}
	fulfill := must(idem.Later(orders, "fulfill", orderAsKey, nestedWork[work](nested, charge, ship)))
	testenv.Must(t, fulfill(t.Context(), "order-7"))

	for range d / time.Hour {
		time.Sleep(time.Hour)
		testenv.Must(t, orders.ResumeOnce(t.Context()))
		synctest.Wait()
	}
}

func TestNestedWorkRepeatsOnlyIfAChosenRetentionEndsDuringTheOutage(t *testing.T) {
	t.Parallel()
	const outageLasts = 10 * 24 * time.Hour
	short := []idem.OperationOption{idem.WithRetention(day)}
	long := []idem.OperationOption{idem.WithRetention(3 * outageLasts)}

	for name, tc := range map[string]struct {
		firstHours, afterward []idem.OperationOption
		wantCharges           int64
	}{
		"default retention":      {nil, nil, 1},
		"short retention":        {short, short, 11},
		"long retention":         {long, long, 1},
		"option added meanwhile": {nil, long, 1},
	} {
		for work := range nestedWork {
			t.Run(name+"/"+work, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					o := &warehouseOutage{store: stores.Memory(t), ends: time.Now().Add(outageLasts)}
					o.serve(t, work, 6*time.Hour, tc.firstHours...)
					o.serve(t, work, outageLasts, tc.afterward...)

					wantCharges := tc.wantCharges
					if work == "call in a step" {
						wantCharges = 1
					}
					expect(t, "charges", o.charges.Load(), wantCharges)
					expect(t, "shipments", o.shipments.Load(), 1)
				})
			})
		}
	}
}

// The manual lengthens a nested retention with Attempt.Retain, and adds WithRetention only once the
// earlier jobs have finished.
func TestLengtheningANestedRetentionAsTheManualSaysRepeatsNoCharge(t *testing.T) {
	t.Parallel()
	const longer = 30 * day
	for work := range nestedWork {
		t.Run("stored before the change/"+work, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				o := &warehouseOutage{store: stores.Memory(t), ends: time.Now().Add(10 * day)}
				o.serve(t, work, 6*time.Hour)
				o.retain = longer
				o.serve(t, work, 10*day)
				expect(t, "shipments before the option is added", o.shipments.Load(), 1)
				o.serve(t, work, time.Hour, idem.WithRetention(longer))
				expect(t, "charges", o.charges.Load(), 1)
			})
		})
		t.Run("stored after the change/"+work, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				o := &warehouseOutage{store: stores.Memory(t), ends: time.Now().Add(10 * day), retain: longer}
				o.serve(t, work, time.Hour)
				time.Sleep(9 * day) // nothing retries, as with a dead letter
				o.serve(t, work, 2*day, idem.WithRetention(longer))
				expect(t, "charges", o.charges.Load(), 1)
				expect(t, "shipments", o.shipments.Load(), 1)
			})
		})
	}
}
