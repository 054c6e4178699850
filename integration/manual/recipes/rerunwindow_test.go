package recipes_test

// These tests follow the row "Switch from AtMostOnce to a rerun window" in deploy-a-change.md.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func (p *process) atMostOnceOrders() *idem.Operation {
	return p.op("orders", idem.AtMostOnce, declines)
}

func (p *process) windowedOrders() *idem.Operation {
	return p.ordersOp(idem.WithRerunWindow(23 * time.Hour))
}

func TestSwitchFromAtMostOnceToARerunWindowRepeatsNoEarlierOrder(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		s.placeEarlierOrders(func(p *process) endpoint { return executeOn(p.atMostOnceOrders(), p.fulfill) })
		s.bank.forgetKeys() // an AtMostOnce program may never have sent any
		s.passAndPurge(pause)

		got := s.retryEarlierOrders(func(p *process) endpoint { return executeOn(p.windowedOrders(), p.fulfill) })
		expect(t, "harm", got, harm{"ErrOutcomeUnknown": "timed-out crashed " + unfinishedSagas, "never booked": unfinishedSagas})
	})
}

func TestOrderThatAtMostOnceNeverSentRunsOnceUnderARerunWindow(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		old := s.start()
		s.bank.next(lostRequest, lostReply)
		expect(t, "the first request", old.send(executeOn(old.atMostOnceOrders(), old.fulfill), "tea"), errTimeout)
		old.crash()
		s.passAndPurge(pause)

		p := s.start()
		orders := p.windowedOrders()
		pay := executeOn(orders, p.fulfill)
		testenv.Must(t, orders.Resolve(p.ctx, "tea", idem.NotRun()))
		expect(t, "the retry after not run", p.send(pay, "tea"), errTimeout)

		s.passAndPurge(3 * day)
		s.bank.forgetKeys()
		expect(t, "the late retry", nameOfError(p.send(pay, "tea")), "ErrOutcomeUnknown")
		expect(t, "charges", s.bank.charges(), "tea")
	})
}

func TestLateRetryChargesAgainUnlessTheSwitchFromAtMostOnceTakesOneDeployment(t *testing.T) {
	t.Parallel()
	windowed := func(p *process) endpoint { return executeOn(p.windowedOrders(), p.fulfill) }
	plain := func(p *process) endpoint { return executeOn(p.ordersOp(), p.fulfill) }
	holdingWithoutARecord := func(p *process) endpoint {
		return executeOn(p.ordersOp(idem.WithFailurePolicy(idem.PolicyHold)), func(ctx context.Context, order string) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			if err := attempt.DoNotRecord(); err != nil {
				return "", err
			}
			return p.fulfill(ctx, order)
		})
	}
	atMostOnceThatCannotConnect := func(p *process) endpoint {
		return executeOn(p.atMostOnceOrders(), func(ctx context.Context, _ string) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			return "", errors.Join(errors.New("connection refused"), attempt.NoEffect())
		})
	}

	for name, test := range map[string]struct {
		first   fault
		early   []version // each receives one request
		charges string
	}{
		"in one deployment":            {lostReply, []version{windowed}, "tea"},
		"through plain AtLeastOnce":    {lostReply, []version{plain}, "tea, tea"},
		"through PolicyHold":           {none, []version{holdingWithoutARecord}, "tea, tea"},
		"beside an AtMostOnce process": {lostReply, []version{windowed, atMostOnceThatCannotConnect}, "tea, tea"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			p := s.start()
			s.bank.next(test.first)
			for _, v := range test.early {
				_ = p.send(v(p), "tea")
			}
			expect(t, "charges before the late retry", s.bank.charges(), "tea")

			s.passAndPurge(3 * day)
			s.bank.forgetKeys()
			_ = p.send(windowed(p), "tea")
			expect(t, "charges", s.bank.charges(), test.charges)
		})
	}
}
