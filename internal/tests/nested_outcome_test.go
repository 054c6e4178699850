package tests_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var errWarehouseDown = errors.New("the warehouse is down")

// monthlyOrders keeps orders for 30 days, and their nested charges for the default day.
type monthlyOrders struct {
	t             *testing.T
	orders, cards *idem.Operation

	charges      int
	providerKeys map[string]bool
}

func newMonthlyOrders(t *testing.T, store driver.Driver) *monthlyOrders {
	t.Helper()
	m := &monthlyOrders{t: t, providerKeys: map[string]bool{}}
	m.deploy(store)
	return m
}

func (m *monthlyOrders) deploy(store driver.Driver, cardOptions ...idem.OperationOption) {
	m.orders = stores.Operation(m.t, "orders", store, idem.AtLeastOnce, idem.WithRetention(30*day), idem.WithFailureRetention(day))
	m.cards = stores.Operation(m.t, "cards", store, idem.AtLeastOnce, cardOptions...)
}

// place charges the card under a key that all orders share, and then calls finish.
func (m *monthlyOrders) place(order string, cents int, finish func(context.Context) error) (receipt string, err error) {
	err = idem.Do(m.t.Context(), order, func(ctx context.Context) (err error) {
		receipt, err = idem.Execute(ctx, "ann", func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			m.providerKeys[attempt.StepKey("provider")] = true
			m.charges++
			return "receipt " + strconv.Itoa(m.charges), nil
		}, idem.On(m.cards), idem.WithFingerprint(cents))
		if err != nil {
			return err
		}
		return finish(ctx)
	}, idem.On(m.orders))
	return receipt, err
}

func (m *monthlyOrders) wantReceipt(order string, failure error, want string) {
	m.t.Helper()
	if got, err := m.place(order, 500, func(context.Context) error { return failure }); got != want || !errors.Is(err, failure) {
		m.t.Errorf("order %s: got %q and %v, want %q and %v", order, got, err, want, failure)
	}
}

func TestLateRetryReceivesANestedResultThatExpired(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		m, crashing := newMonthlyOrders(t, store), store.NewProcess()
		m.deploy(crashing)
		_, _ = m.place("7", 500, func(context.Context) error { crashing.Kill(); return errWarehouseDown })

		m.deploy(store)
		time.Sleep(3 * day)
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		time.Sleep(25 * day)
		if _, err := m.place("7", 900, nil); !errors.Is(err, idem.ErrMismatch) {
			t.Errorf("another amount: got %v, want ErrMismatch", err)
		}
		shown, err := admin.New(store, nil).Show(t.Context(), admin.KeyOf(admin.Name{Operation: "orders", Key: "7"}))
		if err != nil || len(shown.Steps) > 0 {
			t.Errorf("got %v and the steps %v, want none for operators to see", err, shown.Steps)
		}

		m.deploy(store, idem.WithRetention(30*day))
		m.wantReceipt("7", nil, "receipt 1")
	})
}

func TestNestedResultIsRememberedOnlyWhileItsOwnEnclosingKeyIsUnfinished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, declined := newMonthlyOrders(t, stores.Memory(t)), idem.Permanent(errors.New("sold out"))
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		m.wantReceipt("8", errWarehouseDown, "receipt 1")
		time.Sleep(3 * day)
		m.wantReceipt("8", nil, "receipt 1")
		m.wantReceipt("9", declined, "receipt 2")
		time.Sleep(3 * day)
		m.wantReceipt("9", nil, "receipt 3")
		time.Sleep(3 * day)
		testenv.Must(t, m.orders.Forget(t.Context(), "7"))
		m.wantReceipt("7", nil, "receipt 4")

		// An outermost call with that key sends the same one.
		testenv.Must(t, m.cards.Forget(t.Context(), "ann"))
		testenv.Must(t, idem.Do(t.Context(), "ann", func(ctx context.Context) error {
			if attempt, _ := idem.FromContext(ctx); len(m.providerKeys) != 1 || !m.providerKeys[attempt.StepKey("provider")] {
				t.Errorf("got the provider's keys %v, want only %s", m.providerKeys, attempt.StepKey("provider"))
			}
			return nil
		}, idem.On(m.cards)))
	})
}

func TestForgettingOrCorrectingANestedOutcomeStillCounts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMonthlyOrders(t, stores.Memory(t))
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		testenv.Must(t, m.cards.Forget(t.Context(), "ann"))
		m.wantReceipt("7", nil, "receipt 2")

		time.Sleep(3 * day)
		_, _ = m.place("8", 500, func(ctx context.Context) error { return errors.Join(m.cards.Forget(ctx, "ann"), errWarehouseDown) })
		time.Sleep(3 * day)
		m.wantReceipt("8", errWarehouseDown, "receipt 4")

		lasting, err := m.cards.With(idem.WithRetention(30 * day))
		testenv.Must(t, err)
		seen, _, err := lasting.Inspect(t.Context(), "ann")
		testenv.Must(t, err)
		testenv.Must(t, lasting.Correct(t.Context(), "ann", idem.Succeeded("the real receipt"), idem.IfUnchanged(seen)))
		time.Sleep(3 * day)
		m.wantReceipt("8", nil, "the real receipt")
	})
}

func TestNestedRetentionThatWasChosenStillEnds(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opts   []idem.OperationOption
		retain time.Duration
	}{
		"by the operation":      {[]idem.OperationOption{idem.WithRetention(day)}, 0},
		"a short one by Retain": {nil, time.Hour},
		"a long one by Retain":  {nil, 2 * day},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, reminders := newMonthlyOrders(t, stores.Memory(t)), 0
			m.deploy(stores.Memory(t), c.opts...)
			remind := func(ctx context.Context) error {
				reminders++
				if attempt, _ := idem.FromContext(ctx); c.retain > 0 {
					return attempt.Retain(c.retain)
				}
				return nil
			}
			for range 3 {
				_ = idem.Do(t.Context(), "7", func(ctx context.Context) error {
					return errors.Join(idem.Do(ctx, "remind ann", remind, idem.On(m.cards)), errWarehouseDown)
				}, idem.On(m.orders))
				time.Sleep(3 * day)
			}
			if reminders != 3 {
				t.Errorf("%s: got %d reminders, want 3", name, reminders)
			}
		})
	}
}

func TestLateRetryDoesNotEnqueueAJobThatFinishedAndExpired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		m, o := newMonthlyOrders(t, store), newOutbox(t, store)
		for _, order := range []string{"7", "7", "8"} {
			_, _ = m.place(order, 500, func(ctx context.Context) error { return errors.Join(o.publish(ctx, "digest"), errWarehouseDown) })
			time.Sleep(3 * day)
		}
		o.want(t, "digest", "digest")
	})
}

func TestLateRetryReceivesTheNestedOutcomeThatTheLatestRunSaw(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		m := newMonthlyOrders(t, store)
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		testenv.Must(t, m.cards.Forget(t.Context(), "ann"))
		m.wantReceipt("7", errWarehouseDown, "receipt 2")
		time.Sleep(3 * day)
		m.wantReceipt("7", nil, "receipt 2")

		m.wantReceipt("8", errWarehouseDown, "receipt 3")
		seen, _, err := m.cards.Inspect(t.Context(), "ann")
		testenv.Must(t, err)
		testenv.Must(t, m.cards.Correct(t.Context(), "ann", idem.Succeeded("the real receipt"), idem.IfUnchanged(seen)))
		m.wantReceipt("8", errWarehouseDown, "the real receipt")
		time.Sleep(3 * day)
		m.wantReceipt("8", nil, "the real receipt")
	})
}

func TestLateRetryRepeatsANestedCallThatWasForgottenAndThenFailed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMonthlyOrders(t, stores.Memory(t))
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		testenv.Must(t, m.cards.Forget(t.Context(), "ann"))
		_ = idem.Do(t.Context(), "7", func(ctx context.Context) error {
			return idem.Do(ctx, "ann", func(context.Context) error { return errors.New("the bank is down") }, idem.On(m.cards))
		}, idem.On(m.orders))
		time.Sleep(3 * day)
		m.wantReceipt("7", nil, "receipt 2")
	})
}

func TestForgettingANestedOutcomeCountsInsideAnotherCallOrATransaction(t *testing.T) {
	t.Parallel()
	for name, around := range map[string]func(*monthlyOrders, context.Context, func(context.Context) error) error{
		"another call": func(m *monthlyOrders, ctx context.Context, undo func(context.Context) error) error {
			return idem.Do(ctx, "void", undo, idem.On(m.cards))
		},
		"a transaction": func(_ *monthlyOrders, ctx context.Context, undo func(context.Context) error) error {
			return undo(context.WithValue(ctx, driver.TransactionKey{}, "another store's"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				m := newMonthlyOrders(t, stores.Memory(t))
				_, _ = m.place("7", 500, func(ctx context.Context) error {
					testenv.Must(t, around(m, ctx, func(ctx context.Context) error { return m.cards.Forget(ctx, "ann") }))
					return errWarehouseDown
				})
				time.Sleep(3 * day)
				m.wantReceipt("7", nil, "receipt 2")
			})
		})
	}
}

// An unknown outcome never expires, whatever the retention.
func TestRunThatAnOperatorAllowsDaysLaterReceivesTheNestedResult(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]idem.OperationOption{
		"a rerun window": idem.WithRerunWindow(time.Hour),
		"PolicyHold":     idem.WithFailurePolicy(idem.PolicyHold),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := stores.Memory(t)
				m := newMonthlyOrders(t, store)
				m.orders = stores.Operation(t, "orders", store, idem.AtLeastOnce, option)
				_, _ = m.place("7", 500, func(context.Context) error { return errWarehouseDown })
				time.Sleep(3 * day)
				testenv.Must(t, m.orders.Resolve(t.Context(), "7", idem.NotRun()))
				m.wantReceipt("7", nil, "receipt 1")
			})
		})
	}
}

func TestLateRetryDoesNotReceiveANestedSuccessThatWasCorrectedToAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMonthlyOrders(t, stores.Memory(t))
		m.wantReceipt("7", errWarehouseDown, "receipt 1")
		seen, _, err := m.cards.Inspect(t.Context(), "ann")
		testenv.Must(t, err)
		testenv.Must(t, m.cards.Correct(t.Context(), "ann", idem.Failed(idem.Permanent(errors.New("voided"))), idem.IfUnchanged(seen)))
		_ = idem.Do(t.Context(), "7", func(ctx context.Context) error {
			_, err := idem.Execute(ctx, "ann", func(context.Context) (string, error) { return "", nil }, idem.On(m.cards))
			return idem.Transient(err)
		}, idem.On(m.orders))
		time.Sleep(3 * day)
		m.wantReceipt("7", nil, "receipt 2")
	})
}

func TestLateRetryDoesNotRepeatANestedCallWhoseResultWasTooLargeToStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMonthlyOrders(t, stores.Memory(t))
		m.deploy(stores.Memory(t), idem.WithMaxResultSize(1))
		for _, pause := range []time.Duration{0, time.Minute, 3 * day} {
			time.Sleep(pause)
			_, _ = m.place("7", 500, func(context.Context) error { return errWarehouseDown })
		}
		if m.charges != 1 {
			t.Errorf("got %d charges, want 1", m.charges)
		}
	})
}

func TestJobThatItsEnclosingFunctionForgotIsEnqueuedByALateRetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		m, o := newMonthlyOrders(t, store), newOutbox(t, store)
		o.failWith(errWarehouseDown)
		_, _ = m.place("7", 500, func(ctx context.Context) error {
			testenv.Must(t, errors.Join(o.publish(ctx, "ship"), o.op.Drain(t.Context()), o.op.Forget(ctx, "ship", idem.WithScope("publish"))))
			return errWarehouseDown
		})

		o.failWith(nil)
		time.Sleep(3 * day)
		testenv.Must(t, testenv.ErrorOf(m.place("7", 500, func(ctx context.Context) error { return o.publish(ctx, "ship") })))
		o.want(t, "ship")
	})
}

func TestFunctionThatSucceedsWithoutAnOutcomeRepeatsItsNestedCallEachWeek(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMonthlyOrders(t, stores.Memory(t))
		for range 10 {
			testenv.Must(t, testenv.ErrorOf(m.place("weekly", 500, func(ctx context.Context) error {
				attempt, _ := idem.FromContext(ctx)
				return attempt.DoNotRecord()
			})))
			time.Sleep(7 * day)
		}
		if m.charges != 10 {
			t.Errorf("got %d charges in ten weeks, want 10", m.charges)
		}
	})
}
