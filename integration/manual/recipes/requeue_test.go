package recipes_test

// This file follows the advice on dead letters in consume-a-queue.md.

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemqueue"
)

type queuedOrder struct{ Key, Item string }

var queuedTea = queuedOrder{Key: "o7", Item: "tea"}

// startOrderConsumer returns a handler that books an order in a step, and then pays a provider that
// has no idempotency keys. An order without an item is malformed.
func (s *shop) startOrderConsumer(g idem.Guarantee, opts ...idem.WrapOption) (*process, func(queuedOrder) idemqueue.Action) {
	p := s.start()
	ledger := p.op("ledger", idem.ExactlyOnce)
	key := idem.KeyOf(func(o queuedOrder) string { return o.Key })
	handle := must(idemqueue.Handler(p.op("orders", g), "charge", key, func(ctx context.Context, o queuedOrder) error {
		if o.Item == "" {
			return idem.Permanent(errors.New("the order has no item"))
		}
		if err := bookStep(ctx, ledger, "book"); err != nil {
			return err
		}
		_, err := s.bank.pay(rand.Text(), o.Item)
		if errors.Is(err, errDeclined) {
			return idem.Permanent(err)
		}
		return err
	}, append(opts, idem.WithInputFingerprint("Item"))...))
	return p, func(o queuedOrder) idemqueue.Action { return handle(p.ctx, o).Action }
}

func TestRequeuedDeadLetterSkipsItsStepsOnlyWithinTheRetentionPeriod(t *testing.T) {
	t.Parallel()
	for delay, wantLedger := range map[time.Duration]string{20 * time.Hour: "book", 3 * day: "book, book"} {
		t.Run(delay.String(), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			p, deliver := s.startOrderConsumer(idem.AtLeastOnce)
			s.bank.next(decline)
			expect(t, "the first delivery", deliver(queuedTea), idemqueue.DeadLetter)

			s.pass(delay)
			must(p.store.Purge(p.ctx, driver.PurgeParams{Limit: 100}))
			expect(t, "the requeued message", deliver(queuedTea), idemqueue.Ack)
			expect(t, "ledger", s.ledger(), wantLedger)
			expect(t, "charges", s.bank.charges(), "tea")
		})
	}
}

func TestDeadLetterThatIsCorrectedToNotRunIsHandledOnce(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		guarantee idem.Guarantee
		opts      []idem.WrapOption
		fault     fault
	}{
		"an unknown outcome": {guarantee: idem.AtMostOnce, fault: lostRequest},
		"a stored failure":   {guarantee: idem.AtMostOnce, fault: decline},
		"PolicyCache":        {guarantee: idem.AtLeastOnce, opts: []idem.WrapOption{idem.WithFailurePolicy(idem.PolicyCache)}, fault: decline},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			_, deliver := s.startOrderConsumer(c.guarantee, c.opts...)
			s.bank.next(c.fault)
			expect(t, "the first delivery", deliver(queuedTea), idemqueue.DeadLetter)
			deliver(queuedTea)
			expect(t, "charges after a duplicate", s.bank.charges(), "")

			s.correctToNotRun(queuedTea.Key)
			for range 2 {
				expect(t, "the requeued message", deliver(queuedTea), idemqueue.Ack)
			}
			expect(t, "ledger", s.ledger(), "book")
			expect(t, "charges", s.bank.charges(), "tea")
		})
	}
}

func TestCorrectedMessageUnderANewKeyRepeatsWhatTheOriginalDid(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ item, wantLedger string }{
		"the original had no effect":   {item: "", wantLedger: "book"},
		"the original finished a step": {item: "coffee", wantLedger: "book, book"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			_, deliver := s.startOrderConsumer(idem.AtLeastOnce)
			s.bank.next(decline)
			expect(t, "the original", deliver(queuedOrder{Key: "o7", Item: c.item}), idemqueue.DeadLetter)

			s.bank.next()
			expect(t, "the correction under its old key", deliver(queuedTea), idemqueue.DeadLetter)
			expect(t, "the correction under a new key", deliver(queuedOrder{Key: "o8", Item: "tea"}), idemqueue.Ack)
			expect(t, "ledger", s.ledger(), c.wantLedger)
			expect(t, "charges", s.bank.charges(), "tea")
		})
	}
}

// The function has the two steps of the Lambda example's charge method.
func TestUnchargedOrderWhoseKeyIsTooOldIsPaidOnceUnderANewID(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	payments, ledger := p.op("payments", idem.AtLeastOnce, idem.WithRetention(15*day)), p.op("ledger", idem.ExactlyOnce)
	errKeyTooOld := errors.New("the provider may have forgotten the key")
	today := 0
	topUp := func(id string) error {
		return idem.Do(p.ctx, id, func(ctx context.Context) error {
			began, err := idem.Step(ctx, "begin", func(context.Context) (int, error) { return today, nil })
			if err != nil {
				return err
			}
			err = testenv.ErrorOf(idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
				if today > began {
					return "", errKeyTooOld
				}
				return s.payForTea(ctx)
			}))
			if err != nil {
				return err
			}
			return bookStep(ctx, ledger, "credit")
		}, idem.On(payments))
	}

	s.bank.next(lostRequest)
	expect(t, "the first delivery", topUp("o7"), errTimeout)
	today += 3
	s.pass(3 * day)
	s.bank.forgetKeys()
	expect(t, "the redrive", topUp("o7"), errKeyTooOld)

	testenv.Must(t, topUp("o8"))
	expect(t, "another redrive", topUp("o7"), errKeyTooOld)
	expect(t, "ledger", s.ledger(), "credit")
	expect(t, "charges", s.bank.charges(), "tea")
}

func TestDeclinedMessageNeedsANewKeyWhileTheProviderRemembersTheOldOne(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		handle := must(idemqueue.Handler(p.ordersOp(), "charge", orderAsKey, func(ctx context.Context, _ string) error {
			_, err := s.payForTea(ctx)
			if errors.Is(err, errDeclined) {
				return idem.Permanent(err)
			}
			return err
		}))
		s.bank.next(decline, none, lostReply)
		expect(t, "the first delivery", handle(p.ctx, "m1").Action, idemqueue.DeadLetter)

		s.passAndPurge(pause)
		expect(t, "the requeued message", handle(p.ctx, "m1").Action, idemqueue.DeadLetter)
		for _, want := range []idemqueue.Action{idemqueue.Retry, idemqueue.Ack, idemqueue.Ack} {
			expect(t, "the message under a new key", handle(p.ctx, "m1/2").Action, want)
		}
		expect(t, "charges", s.bank.charges(), "tea")
	})
}

func TestStoredFailureWithStepsCanBeCorrectedToNotRunForTwoDays(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]struct {
		charges string
		unknown []string
	}{
		47 * time.Hour: {charges: "tea"},
		3 * day:        {unknown: []string{queuedTea.Key}},
	} {
		t.Run(pause.String(), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			_, deliver := s.startOrderConsumer(idem.AtMostOnce)
			s.bank.next(decline)
			expect(t, "the first delivery", deliver(queuedTea), idemqueue.DeadLetter)

			s.passAndPurge(pause)
			s.correctToNotRun(queuedTea.Key)
			deliver(queuedTea)
			expect(t, "ledger", s.ledger(), "book")
			expect(t, "charges", s.bank.charges(), want.charges)
			expect(t, "unknown outcomes", s.listed("unknown"), want.unknown)
		})
	}
}
