package tests_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// inDo runs f in a nested call of an operation with the default settings and opts.
func inDo(t *testing.T, store driver.Driver, key string, f function, opts ...idem.OperationOption) function {
	t.Helper()
	opts = append(opts, idem.WithLeaseTTL(lease), idem.ReplayableSentinel("declined", errDeclined))
	op := stores.Operation(t, "between", store, idem.AtLeastOnce, opts...)
	return func(ctx context.Context) error { return idem.Do(ctx, key, f, idem.On(op)) }
}

// enqueuing returns a function that enqueues f as a job.
func enqueuing(t *testing.T, store driver.Driver, key string, f function) function {
	t.Helper()
	jobs := stores.Operation(t, "jobs", store, idem.AtLeastOnce, idem.WithLeaseTTL(lease))
	later, err := idem.Later(jobs, "job", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error { return f(ctx) }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	return func(ctx context.Context) error { return later(ctx, key) }
}

// A placement puts a check and a payment somewhere in an order's function. key is unique to the order.
type placement func(t *testing.T, store driver.Driver, key string, check, pay function) function

var placements = map[string]placement{
	"directly": func(_ *testing.T, _ driver.Driver, _ string, check, pay function) function {
		return inOrder(check, pay)
	},
	"in a step": func(_ *testing.T, _ driver.Driver, _ string, check, pay function) function {
		return step("pay", inOrder(check, pay))
	},
	"in an inner step": func(_ *testing.T, _ driver.Driver, _ string, check, pay function) function {
		return step("outer", inOrder(check, step("pay", pay)))
	},
	"behind a Do": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		return inOrder(check, inDo(t, store, key, pay))
	},
	"with its check in a Do": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		return inDo(t, store, key, inOrder(check, pay))
	},
	"in a Do that stores no failure": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		return inDo(t, store, key, inOrder(check, pay), idem.WithFailurePolicy(idem.PolicyRelease))
	},
	"in a step of a Do": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		return inDo(t, store, key, inOrder(check, step("outer", step("pay", pay))))
	},
	"in a Do whose error the order declares": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		errGone := errors.New("gone")
		do := inDo(t, store, key, inOrder(replacingError(check, errSoldOut, errGone), pay))
		return replacingError(do, errGone, errSoldOut)
	},
	"beside a check that cancels it": func(_ *testing.T, _ driver.Driver, _ string, check, pay function) function {
		return func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			refusal := check(ctx)
			if refusal != nil {
				cancel()
			}
			return cmp.Or(refusal, pay(ctx))
		}
	},
	"in a step whose refusal is saved": func(_ *testing.T, _ driver.Driver, _ string, check, pay function) function {
		return func(ctx context.Context) error {
			err := step("pay", inOrder(check, pay))(ctx)
			if errors.Is(err, errSoldOut) {
				return cmp.Or(step("mark", succeeding)(ctx), err)
			}
			return err
		}
	},
	"behind two Dos and a step": func(t *testing.T, store driver.Driver, key string, check, pay function) function {
		t.Helper()
		return inDo(t, store, key, step("pay", inDo(t, store, key+"/inner", inOrder(check, pay))))
	},
}

func replacingError(f function, from, to error) function {
	return func(ctx context.Context) error {
		err := f(ctx)
		if errors.Is(err, from) {
			return to
		}
		return err
	}
}

func succeeding(context.Context) error { return nil }

func TestNoFailureHidesANestedPaymentWhereverItIs(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for name, place := range placements {
			for where, cardStore := range map[string]driver.Driver{"the same store": store, "another store": stores.Memory(t)} {
				cards := newCardProvider(losingReplies)
				card := deployIn(t, cardStore, "cards", cards.charge())
				card.order = name + ", " + where
				run := func(check function) *service {
					s := deployIn(t, store, "orders", place(t, store, card.order, check, card.calling))
					s.order = card.order
					return s
				}
				run(succeeding).wantResponse(pending)
				if got := run(returning(errSoldOut)).pay(); got != unknown {
					t.Errorf("%s: the order is %q, although its card is charged", card.order, got)
				}

				// Only the order needs an operator, whose finding lets the failure stand.
				refused := run(returning(errSoldOut))
				testenv.Must(t, refused.resolve(idem.NotRun()))
				if got := refused.pay(); got != failed {
					t.Errorf(`%s: after "not run," the order is %q`, card.order, got)
				}
			}
		}
	})
}

// The order's save fails once after the decline, so its last run replays whatever is around the payment.
func TestNestedDeclineIsStoredWhereverItIs(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for name, place := range placements {
			cards := newCardProvider(losingRequests)
			card := deployIn(t, store, "cards", cards.charge())
			saveErr := errTimeout
			save := step("save", func(context.Context) error { return saveErr })
			order := deployIn(t, store, "orders", afterDecline(place(t, store, name, succeeding, card.calling), inOrder(save, returning(errDeclined))))
			card.order, order.order = name, name

			order.wantResponse(pending)
			cards.set(decliningOrders)
			order.wantResponse(pending)
			saveErr = nil
			if got := order.pay(); got != failed {
				t.Errorf("%s: the order is %q, although its card was declined", name, got)
			}
		}
	})
}

func TestNoKillLetsAFailureHideAPaymentBehindADo(t *testing.T) {
	t.Parallel()
	bubblestore.Each(t, func(t *testing.T, store *bubblestore.Store) {
		t.Helper()
		for n, isKilled := 1, true; isKilled; n++ {
			cards, key, doomed := newCardProvider(healthy), fmt.Sprint("kill at ", n), store.NewProcess()
			both := func(store driver.Driver, check function) (card, order *service) {
				card = deployIn(t, store, "cards", cards.charge())
				order = deployIn(t, store, "orders", inOrder(step("reserve", succeeding), inDo(t, store, key, inOrder(check, card.calling))))
				card.order, order.order = key, key
				return card, order
			}
			_, dying := both(doomed, succeeding)
			doomed.KillAtRequest(n)
			dying.pay()
			isKilled = doomed.IsKilled()
			time.Sleep(2 * time.Hour)

			card, order := both(store, returning(errSoldOut))
			got := order.pay()
			testenv.Must(t, card.op.ResumeOnce(t.Context()))
			if got == failed && cards.payments > 0 {
				t.Errorf("%s: the order failed, although its card is charged", key)
			}
		}
	})
}

func TestParallelPaymentsBehindOneDoShareItsNote(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		slow := slowCompletions{wrapper{store}}
		card := deployIn(t, store, "cards", newCardProvider(healthy).charge())
		deployIn(t, slow, "orders", inDo(t, slow, "order-7", func(ctx context.Context) error {
			results := make(chan error)
			for _, key := range []string{"deposit", "balance"} {
				go func() { results <- testenv.ErrorOf(card.call(ctx, key)) }()
			}
			return errors.Join(<-results, <-results)
		})).wantResponse(paid)
	})
}

type slowCompletions struct{ wrapper }

func (d slowCompletions) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	time.Sleep(time.Second)
	return d.Driver.Complete(ctx, p)
}

func TestFailureDoesNotHideAJobThatItsRunSkipped(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for _, name := range []string{"directly", "in a step", "behind a Do", "with its check in a Do", "in a step of a Do"} {
			place := placements[name]
			pay := enqueuing(t, store, name, newCardProvider(healthy).request)
			for _, run := range []struct {
				check error
				want  status
			}{{nil, pending}, {errSoldOut, unknown}} {
				s := deployIn(t, store, "orders", place(t, store, name, returning(run.check), inOrder(pay, returning(errTimeout))))
				s.order = name
				if got := s.pay(); got != run.want {
					t.Errorf("%s: the order is %q, want %q", name, got, run.want)
				}
			}
		}
	})
}

func TestRerunMaySkipAJobThatPrecededItsDeclinedStep(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		cards, email := newCardProvider(losingRequests), enqueuing(t, store, "order-7", succeeding)
		pause := func(context.Context) error { time.Sleep(time.Second); return nil }
		deployIn(t, store, "orders", inOrder(email, pause, cards.charge())).wantResponse(pending)
		cards.set(decliningOrders)
		deployIn(t, store, "orders", cards.charge()).wantResponse(failed)
	})
}

func TestRerunMaySkipAJobThatOnlyFollowsAnUnfinishedPayment(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for _, form := range []string{"step", "nested"} {
			var d debits
			pay, email := independently(d.debit), independently(enqueuing(t, store, form, succeeding))
			if form == "nested" {
				pay = deployIn(t, store, "debits", d.debit).calling
			}
			order := deployIn(t, store, idem.Alias(form), func(ctx context.Context) error {
				err := pay(ctx)
				if errors.As(err, new(*idem.Waiting)) {
					time.Sleep(time.Second)
					testenv.Must(t, email(ctx))
				}
				return err
			})
			order.wantResponse(pending)
			d.end(errDeclined)
			order.wantResponse(failed)
		}
	})
}

func TestJobBecomesADeadLetterOnlyIfItCameToItsPayment(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		for name, place := range placements {
			for check, want := range map[error]driver.State{errSoldOut: driver.StateUncertain, nil: driver.StateCompleted} {
				var checked error
				cards, key := newCardProvider(losingRequests), fmt.Sprint(name, ", ", check)
				card := deployIn(t, store, "cards", cards.charge())
				card.order = key
				pay := place(t, store, key, func(context.Context) error { return checked }, card.calling)
				jobs := enqueue(t, store, key, pay, idem.ReplayableSentinel("declined", errDeclined))
				cards.set(decliningOrders)
				checked = check
				resumeAll(t, time.Hour, time.Hour, jobs)

				record, _, err := jobs.Inspect(t.Context(), key, idem.WithScope(key))
				testenv.Must(t, err)
				if record.State != want {
					t.Errorf("%s: the job is %v, want %v", key, record.State, want)
				}
			}
		}
	})
}

func TestFailureDoesNotHideAPaymentBehindADoThatExpired(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		card := deployIn(t, store, "cards", newCardProvider(losingReplies).charge())
		op := withWindow(t, store, "checkouts", idem.WithRerunWindow(7*day))
		request := entryPoints["Do"](t, op, inDo(t, store, "order-7", checkedFirst(card.calling)))
		_ = request()
		time.Sleep(3 * day)
		if err := request(); !errors.Is(err, idem.ErrOutcomeUnknown) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
}

// The debit outlasts both the order's window and its own 14 days.
func TestFailureWaitsAsLongAsANestedDebitDoes(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		var d debits
		debit, refunds := deployIn(t, store, "debits", d.debit), newBank(healthy)
		order := deployIn(t, store, "orders", func(ctx context.Context) error {
			if debit.calling(ctx) == nil {
				return inOrder(step("refund", refunds.request), returning(errSoldOut))(ctx)
			}
			return errSoldOut
		})
		order.wantResponse(pending)
		resumeAll(t, 6*time.Hour, 13*day, debit.op, order.op)
		order.wantStatus(pending)
		resumeAll(t, 6*time.Hour, 3*day, debit.op, order.op)
		d.end(nil)
		resumeAll(t, time.Hour, 4*time.Hour, debit.op, order.op)
		order.wantStatus(failed)
		refunds.wantPayments(t, 1)
	})
}

// As in an errgroup, the function returns only the first error. It refunds the deposit if it sees that succeed.
func TestFailureWaitsForANestedPaymentThatIsStillPending(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		deposits, refunds := newCardProvider(losingReplies), newBank(healthy)
		deposit := deployIn(t, store, "deposits", deposits.charge())
		order := deployIn(t, store, "orders", func(ctx context.Context) error {
			if deposit.calling(ctx) == nil {
				return inOrder(step("refund", refunds.request), returning(errDeclined))(ctx)
			}
			return errDeclined
		})
		order.wantResponse(pending)
		deposits.set(healthy)
		order.wantResponse(failed)
		refunds.wantPayments(t, 1)
	})
}

func TestLookupInsideAStepIsAHazard(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		var log testenv.Log
		charge := newCardProvider(healthy).charge()
		deployIn(t, store, "outside", charge, idem.WithLogger(log.Logger())).wantResponse(paid)
		log.WantLines(t, 0, "inside another step")
		deployIn(t, store, "inside", step("pay", charge), idem.WithLogger(log.Logger())).wantResponse(paid)
		log.WantLines(t, 1, "inside another step")
	})
}
