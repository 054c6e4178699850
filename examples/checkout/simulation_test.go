package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/examples/stripepay/stripemock"
	"github.com/idem-go/idem/internal/testenv"
)

const simulatedOrders = 60

// The shop runs only during these shifts, because simulating a day of its polling would take too
// long. They cover the rush of customers, the end of the challenges, the end of the rerun window,
// the late events, two more lookups, and whatever an operator then continues.
var shifts = []struct{ start, length time.Duration }{
	{0, 8 * time.Minute},
	{30 * time.Minute, 2 * time.Minute},
	{23*time.Hour + 30*time.Minute, 70 * time.Second},
	{24 * time.Hour, 2 * time.Minute},
	{26 * time.Hour, 70 * time.Second},
	{29 * time.Hour, 150 * time.Second},
	{31 * time.Hour, 2 * time.Minute},
}

// The seed decides what each actor does, but the scheduler decides who wins a race, so a failure
// may take a few runs to repeat.
func TestRandomCustomersFaultsAndWebhooksKeepTheRules(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testenv.Size(1, 20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newSimulation(t, seed).run() })
		})
	}
}

type simulation struct {
	*cluster
	start    time.Time
	actors   sync.WaitGroup
	observer *service // reads the database, and never crashes
	events   []stripemock.Event
}

func newSimulation(t *testing.T, seed uint64) *simulation {
	t.Helper()
	c := newCluster(t, seed)
	return &simulation{cluster: c, start: time.Now(), observer: openService(t, c.db, c.stripe, c.mailbox)}
}

func (s *simulation) run() {
	ctx, stop := context.WithCancel(s.t.Context())
	for i := range simulatedOrders {
		id := fmt.Sprint("order-", i)
		s.db.MustExec("INSERT INTO orders (id, cents) VALUES (?, 900)", id)
		customer, first, second := s.dice.split(), s.dice.split(), s.dice.split()
		s.actors.Go(func() { s.playCustomer(customer, id) })
		s.actors.Go(func() { s.playStaff(first, id, 100, 500) })
		s.actors.Go(func() { s.playStaff(second, id, 200, 700) })
	}
	s.actors.Go(func() { s.playStripe(ctx) })

	for i, shift := range shifts {
		s.sleepUntil(shift.start)
		if i == len(shifts)-1 {
			s.playOperator()
		}
		s.runShift(shift.length, i < len(shifts)-2)
	}
	stop()
	s.actors.Wait()
	time.Sleep(2 * time.Hour) // for the crashed processes' goroutines to give up

	s.checkOrders()
	s.checkNothingIsLeft()
	s.t.Log(s.counts)
	for _, what := range []string{"crash", "lost reply", "edit", "reload", "search", "paid", "refunded", "success event"} {
		if s.counts[what] == 0 {
			s.t.Errorf("the simulation never reached %q", what)
		}
	}
}

func (s *simulation) sleepUntil(elapsed time.Duration) { time.Sleep(time.Until(s.start.Add(elapsed))) }

func (s *simulation) order(id string) Order {
	order, err := s.observer.shop.load(s.t.Context(), id)
	if err != nil {
		s.t.Error(err)
	}
	return order
}

// playCustomer edits and double-clicks with all kinds of cards, sometimes in a tab that shows an
// old version.
func (s *simulation) playCustomer(d *dice, id string) {
	var pages []Order
	for step := range 7 {
		d.sleep(40 * time.Second)
		pages = append(pages, s.order(id))
		page := pick(d, pages[step], pages[step], pick(d, pages...))
		if d.oneIn(4) {
			if p := s.anyProcess(d); p.shop.edit(p.ctx, id, page.Cents+100) == nil {
				s.count("edit")
			}
			continue
		}

		kind := pick(d, stripemock.GoodCard, stripemock.EmptyCard, stripemock.EmptyCard, stripemock.ChallengedCard, stripemock.ChallengedCard, stripemock.ChallengedCard, stripemock.Processing, stripemock.ChargedThen500)
		if d.oneIn(20) {
			kind = stripemock.NotChargedThen500
		}
		card := cardFor(kind, page, step)
		s.doubleClick(d, func(p *process) bool {
			_, err := p.shop.pay(p.ctx, id, page.Version, card)
			return err == nil
		})
	}
}

// playStaff refunds each amount once. After an error, they reload, and click again unless the page
// shows that their refund ended.
func (s *simulation) playStaff(d *dice, id string, amounts ...int64) {
	s.sleepUntil(3 * time.Minute)
	for _, cents := range amounts {
		for try := range 3 {
			d.sleep(30 * time.Second)
			form, err := s.observer.refunds.form(s.t.Context(), id)
			ended := slices.ContainsFunc(form.History, func(r Refund) bool { return r.Cents == cents && r.Status != "pending" })
			if err != nil || ended {
				break
			}
			if try > 0 {
				s.count("reload")
			}
			answered := s.doubleClick(d, func(p *process) bool {
				_, err := p.refunds.refund(p.ctx, id, form.Number, cents)
				return err == nil || errors.Is(err, errRefundAmount)
			})
			if answered {
				break
			}
		}
	}
}

// doubleClick sometimes sends a duplicate, and returns the result of the request that the browser
// waits for.
func (s *simulation) doubleClick(d *dice, click func(*process) bool) bool {
	if d.oneIn(3) {
		p := s.anyProcess(d)
		s.actors.Go(func() { click(p) })
	}
	return click(s.anyProcess(d))
}

// playOperator continues the calls that Resume gave up on, as it does after two crashes in a row.
// "Not run" is safe for them, because their steps still search before they send.
func (s *simulation) playOperator() {
	ctx, payments := s.t.Context(), s.observer.shop.payments
	for unknown, err := range payments.Unknown(ctx) {
		testenv.Must(s.t, err)
		name := "charge"
		if strings.Contains(unknown.Key, "refund") {
			name = "refund"
		}
		_, err = payments.ResultOf[string](ctx, name, unknown.Key)
		if refusal, ok := errors.AsType[*idem.Error](err); !ok || !refusal.Final {
			s.t.Errorf("%s returned %v after a shift without faults, want an outcome unless Resume gave up", unknown.Key, err)
			continue
		}
		s.count("operator")
		testenv.Must(s.t, testenv.ErrorOf(unknown.Resolve(ctx, idem.NotRun())))
	}
}

// playStripe sends each event up to twice, with delays that reorder them, and has banks and
// customers end what's unfinished.
func (s *simulation) playStripe(ctx context.Context) {
	for ctx.Err() == nil {
		time.Sleep(time.Second)
		for _, event := range s.stripe.TakeEvents() {
			s.events = append(s.events, event)
			d := s.dice.split()
			s.actors.Go(func() { s.playBank(d, event) })
			for range pick(d, 1, 1, 2) {
				s.actors.Go(func() { s.deliver(ctx, d, event) })
			}
		}
	}
}

func (s *simulation) playBank(d *dice, event stripemock.Event) {
	switch {
	case event.Kind == "refund.created" && strings.Contains(string(event.Body), `"pending"`):
		s.delay(d)
		s.stripe.EndRefund(event.ObjectID, pick(d, "succeeded", "failed"))
	case event.Kind == "payment_intent.processing":
		s.delay(d)
		s.stripe.MoveOn(s.payment(event).Method, pick(d, "succeeded", "requires_payment_method"))
	case event.Kind == "payment_intent.requires_action" && !d.oneIn(6):
		card := s.payment(event).Method
		d.sleep(10 * time.Second)
		if !d.oneIn(4) {
			s.stripe.MoveOn(card, "requires_payment_method")
			d.sleep(3 * time.Minute) // and then the customer tries again in that tab
		}
		s.stripe.MoveOn(card, "succeeded")
	}
}

// delay usually takes seconds, but sometimes lasts until the rerun window has ended.
func (s *simulation) delay(d *dice) {
	if d.oneIn(4) {
		s.sleepUntil(24 * time.Hour)
	}
	d.sleep(pick(d, time.Millisecond, 30*time.Second))
}

func (s *simulation) payment(event stripemock.Event) stripemock.Intent {
	return paymentsAt(s.stripe, func(intent *stripemock.Intent) bool { return intent.ID == event.ObjectID })[0]
}

// deliver repeats an event until it's acknowledged, and checks that a success pays its order within
// a minute.
func (s *simulation) deliver(ctx context.Context, d *dice, event stripemock.Event) {
	s.delay(d)
	for !s.staysOpenFor(time.Minute) || event.Deliver(ctx, s.anyProcess(d).webhookHandler) != http.StatusOK {
		if ctx.Err() != nil {
			return
		}
		time.Sleep(20 * time.Second)
	}
	if event.Kind != "payment_intent.succeeded" {
		return
	}

	s.count("success event")
	time.Sleep(time.Minute)
	if order := s.order(orderOf(s.payment(event))); order.Status != "paid" {
		s.t.Errorf("%s is %s a minute after its success webhook, want paid", order.ID, order.Status)
	}
}

// orderOf reads the order's ID from a name that cardFor returned.
func orderOf(intent stripemock.Intent) string {
	_, page, _ := strings.Cut(intent.Method, "#")
	return strings.Fields(page)[0]
}

func (s *simulation) checkOrders() {
	for i := range simulatedOrders {
		order := s.order(fmt.Sprint("order-", i))
		s.count(order.Status)
		charges := paymentsAt(s.stripe, func(intent *stripemock.Intent) bool { return isCharge(intent) && orderOf(*intent) == order.ID })
		receipts := slices.Compact(s.mailbox.received(order.ID))
		switch {
		case len(charges) > 1:
			s.t.Errorf("%s was charged twice: %+v", order.ID, charges)
		case order.Status == "pending":
			s.t.Errorf("%s ended pending", order.ID)
		case order.Status != "paid":
			if len(charges) > 0 || len(receipts) > 0 {
				s.t.Errorf("%s is %s with the charges %+v and the receipts %q, want neither", order.ID, order.Status, charges, receipts)
			}
		case len(charges) == 0 || charges[0].ID != order.Charge:
			s.t.Errorf("%+v has the charges %+v, want the one in its row", order, charges)
		case charges[0].Amount != order.Cents || !strings.Contains(charges[0].Method, fmt.Sprintf(" showing %d ", order.Cents)):
			s.t.Errorf("%+v has the charge %+v, want the total that the customer saw", order, charges[0])
		case len(receipts) != 1:
			s.t.Errorf("%s has receipts with the keys %q, want one key", order.ID, receipts)
		default:
			s.checkRefunds(order)
		}
	}
}

func (s *simulation) checkRefunds(order Order) {
	made := map[int64]string{} // staff never mean to refund the same amount twice
	for _, refund := range refundsOf(s.stripe, order.Charge) {
		if made[refund.Amount] != "" {
			s.t.Errorf("%s was refunded twice for %d cents", order.ID, refund.Amount)
		}
		made[refund.Amount] = refund.ID
	}

	form, err := s.observer.refunds.form(s.t.Context(), order.ID)
	testenv.Must(s.t, err)
	for _, refund := range form.History {
		s.count(refund.Status)
		if refund.Status == "pending" || refund.ProviderID != made[refund.Cents] {
			s.t.Errorf("%+v ended with %q at Stripe, want the same result", refund, made[refund.Cents])
		}
		delete(made, refund.Cents)
	}
	if len(made) > 0 {
		s.t.Errorf("%s has the refunds %v only at Stripe", order.ID, made)
	}
}

func (s *simulation) checkNothingIsLeft() {
	if refusedExcessRefund(s.stripe) {
		s.t.Error("the shop asked to refund more than a charge")
	}
	for unknown, err := range s.observer.shop.payments.Unknown(s.t.Context()) {
		s.t.Errorf("the outcome of %q is still unknown (%v)", unknown.Key, err)
	}

	// Stripe never contradicts itself here, so no event may be a conflict.
	handler, err := stripeWebhookHandler(stripemock.WebhookSecret, func(_ context.Context, event providerEvent) error {
		if err := s.observer.webhooks.apply(s.t.Context(), event); err != nil {
			s.t.Errorf("%+v failed: %v", event, err)
		}
		return nil
	})
	testenv.Must(s.t, err)
	for _, sent := range s.events {
		if status := sent.Deliver(s.t.Context(), handler); status != http.StatusOK {
			s.t.Errorf("%s of %s received a %d, want 200", sent.Kind, sent.ObjectID, status)
		}
	}
}

// dice is a seeded source of choices that's safe for concurrent use.
type dice struct {
	mu     sync.Mutex
	source *rand.Rand
}

func newDice(seed uint64) *dice { return &dice{source: rand.New(rand.NewPCG(seed, 0))} }

func (d *dice) below(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.source.IntN(n)
}

func (d *dice) split() *dice     { return newDice(uint64(d.below(1 << 30))) }
func (d *dice) oneIn(n int) bool { return d.below(n) == 0 }

func (d *dice) sleep(limit time.Duration) {
	time.Sleep(time.Duration(d.below(int(limit.Milliseconds()))) * time.Millisecond)
}

func pick[T any](d *dice, choices ...T) T { return choices[d.below(len(choices))] }
