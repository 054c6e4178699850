package recipes_test

// This file has the harness for advice that changes a running service. One version of the service
// leaves orders in every state, the next version receives their retries, and the provider and the
// ledger show what went wrong.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// An endpoint pays for an order and returns the payment's ID.
type endpoint func(ctx context.Context, order string) (string, error)

// A version sets up one version of a service in a process.
type version func(p *process) endpoint

// earlierOrders are named after the state in which the old version leaves them. Only the sagas have
// steps.
var earlierOrders = []struct {
	name  string
	fault fault
}{
	{"paid", none},
	{"declined", decline},
	{"timed-out", lostReply},
	{"crashed", crash},
	{"saga-paid", none},
	{"saga-timed-out", lostReply},
	{"saga-crashed", crash},
	{"saga-unbooked", none}, // its payment step finishes, but its booking fails
}

const unfinishedSagas = "saga-timed-out saga-crashed saga-unbooked"

// harm maps each thing that went wrong to the orders that it affected, separated by spaces.
type harm map[string]string

func (h harm) add(what, order string) {
	if !slices.Contains(strings.Fields(h[what]), order) {
		h[what] = strings.TrimSpace(h[what] + " " + order)
	}
}

// everyOrderRunsAgain is the harm of a version that finds none of the earlier records.
var everyOrderRunsAgain = harm{
	"charged again":  "paid declined timed-out crashed saga-paid saga-timed-out saga-crashed saga-unbooked",
	"reserved again": "saga-paid saga-timed-out saga-crashed saga-unbooked",
	"booked again":   "saga-paid",
}

// A deployment replaces one version with another.
type deployment struct{ from, to version }

// expectHarm tries each deployment twice, with retries that arrive after a minute and after three
// days.
func expectHarm(t *testing.T, soon, daysLater harm, deployments map[string]deployment) {
	t.Helper()
	for name, d := range deployments {
		for pause, want := range map[time.Duration]harm{time.Minute: soon, 3 * day: daysLater} {
			t.Run(name+"/"+pause.String(), func(t *testing.T) {
				t.Parallel()
				s := newShop(t)
				s.placeEarlierOrders(d.from)
				s.passAndPurge(pause)
				if got := s.retryEarlierOrders(d.to); !maps.Equal(got, want) {
					t.Errorf("got the harm %q, want %q", got, want)
				}
			})
		}
	}
}

func expectNoHarm(t *testing.T, deployments map[string]deployment) {
	t.Helper()
	expectHarm(t, nil, nil, deployments)
}

// expectMismatches tries deployments that find the earlier records, but compute other fingerprints.
func expectMismatches(t *testing.T, deployments map[string]deployment) {
	t.Helper()
	rejected := harm{"ErrMismatch": "paid declined timed-out crashed saga-paid " + unfinishedSagas, "never booked": unfinishedSagas}
	expectHarm(t, rejected, rejected, deployments)
}

// soonAndDaysLater runs a trial that needs its own program, once with each of the pauses that
// expectHarm uses.
func soonAndDaysLater(t *testing.T, test func(t *testing.T, s *shop, pause time.Duration)) {
	t.Helper()
	for _, pause := range []time.Duration{time.Minute, 3 * day} {
		t.Run(pause.String(), func(t *testing.T) {
			t.Parallel()
			test(t, newShop(t), pause)
		})
	}
}

// passAndPurge lets time pass and deletes what expired, as the calls of a busy service would.
func (s *shop) passAndPurge(d time.Duration) {
	s.t.Helper()
	s.pass(d)
	p := s.start()
	defer p.crash()
	must(p.store.Purge(p.ctx, driver.PurgeParams{Limit: 1000}))
}

func (s *shop) placeEarlierOrders(old version) {
	s.t.Helper()
	s.exec("ALTER TABLE ledger ADD CONSTRAINT outage CHECK (entry <> 'book saga-unbooked')")
	p := s.start()
	pay := old(p)
	for _, order := range earlierOrders {
		s.bank.next(order.fault)
		err := p.send(pay, order.name)
		expect(s.t, "the old version finished "+order.name, err == nil, strings.HasSuffix(order.name, "paid"))
		if order.fault == crash {
			p = s.start()
			pay = old(p)
		}
	}
	p.crash()
	s.exec("ALTER TABLE ledger DROP CONSTRAINT outage")
}

var errWrongPayment = errors.New("wrong payment ID")

// send requests an order, and checks the ID in the reply.
func (p *process) send(pay endpoint, order string) error {
	return p.untilCrash(func() error {
		id, err := pay(p.ctx, order)
		if err == nil && id != "id of "+order {
			return errWrongPayment
		}
		return err
	})
}

// retryEarlierOrders sends every earlier order and two new ones to a version, twice each.
func (s *shop) retryEarlierOrders(current version) harm {
	s.t.Helper()
	p := s.start()
	pay := current(p)
	found := harm{}
	retry := func(order string) {
		for range 2 {
			err := p.send(pay, order)
			if err != nil && (order != "declined" || !errors.Is(err, errDeclined)) {
				found.add(nameOfError(err), order)
			}
		}
		s.auditOrder(order, found.add)
	}
	for _, order := range earlierOrders {
		retry(order.name)
	}
	retry("new")
	retry("saga-new")
	return found
}

// auditOrder reports each of an order's charges and ledger entries that's repeated or missing.
func (s *shop) auditOrder(order string, report func(what, order string)) {
	s.t.Helper()
	check := func(effect, entries, entry string, want int) {
		matches := slices.DeleteFunc(strings.Split(entries, ", "), func(e string) bool { return e != entry })
		switch {
		case len(matches) > want:
			report(effect+" again", order)
		case len(matches) < want:
			report("never "+effect, order)
		}
	}
	if order == "declined" {
		check("charged", s.bank.charges(), order, 0)
		return
	}
	check("charged", s.bank.charges(), order, 1)
	if hasSteps(order) {
		check("reserved", s.ledger(), "reserve "+order, 1)
		check("booked", s.ledger(), "book "+order, 1)
	}
}

func nameOfError(err error) string {
	var stored *idem.ReplayedError
	switch {
	case errors.Is(err, idem.ErrMismatch):
		return "ErrMismatch"
	case errors.Is(err, idem.ErrUnreadable):
		return "ErrUnreadable"
	case errors.Is(err, idem.ErrOutcomeUnknown):
		return "ErrOutcomeUnknown"
	case errors.Is(err, idem.ErrConfig):
		return "ErrConfig"
	case errors.As(err, &stored):
		return "unrecognized failure"
	}
	return err.Error()
}

func hasSteps(order string) bool { return strings.HasPrefix(order, "saga-") }

// ordersOp keeps its outcomes for longer than any trial lasts, so that harm can come only from the
// deployment.
func (p *process) ordersOp(opts ...idem.OperationOption) *idem.Operation {
	return p.op("orders", idem.AtLeastOnce, append(opts, declines, idem.WithRetention(30*day))...)
}

// fulfill is the function that most versions protect.
func (p *process) fulfill(ctx context.Context, order string) (string, error) {
	return fulfillWith(ctx, p, order, func(ctx context.Context) (string, error) { return p.bank.pay(stepKey(ctx), order) })
}

// fulfillWith calls pay. For a saga, it does so in a step, between reserving the funds and booking
// the payment.
func fulfillWith[T any](ctx context.Context, p *process, order string, pay func(context.Context) (T, error)) (payment T, err error) {
	if !hasSteps(order) {
		return pay(ctx)
	}
	ledger := p.op("ledger", idem.ExactlyOnce)
	if err := bookStep(ctx, ledger, "reserve "+order); err != nil {
		return payment, err
	}
	payment, err = idem.Step(ctx, "pay", pay)
	if err != nil {
		return payment, err
	}
	return payment, bookStep(ctx, ledger, "book "+order)
}

// beginStep is the step that the guides put first, so that a failed call keeps its record.
func beginStep(ctx context.Context) error {
	return testenv.ErrorOf(idem.Step(ctx, "begin", func(context.Context) (bool, error) { return true, nil }))
}
