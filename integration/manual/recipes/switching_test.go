package recipes_test

// This file follows the steps that switch a running service to idem, to Enlist, or to another
// store.

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// withoutIdem is the old code, which finds its finished orders in the ledger. key chooses what it
// sends the provider.
func withoutIdem(p *process, key func(ctx context.Context, order string) string) endpoint {
	return func(ctx context.Context, order string) (string, error) {
		if strings.Contains(p.ledger(), order) {
			return "id of " + order, nil
		}
		id, err := p.bank.pay(key(ctx, order), order)
		if err == nil {
			p.exec("INSERT INTO ledger (entry) VALUES ($1)", order)
		}
		return id, err
	}
}

func TestSwitchToIdemMustKeepTheKeyThatTheProviderReceived(t *testing.T) {
	t.Parallel()
	ownKey := func(_ context.Context, order string) string { return order }
	idemsKey := func(ctx context.Context, _ string) string { return stepKey(ctx) }
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		s.bank.next(none, lostReply, lostReply)
		testenv.Must(t, p.send(withoutIdem(p, ownKey), "tea"))
		expect(t, "the second order", p.send(withoutIdem(p, ownKey), "cake"), errTimeout)
		expect(t, "the third order", p.send(withoutIdem(p, ownKey), "jam"), errTimeout)
		s.passAndPurge(pause)

		for _, order := range []string{"tea", "cake", "tea", "cake"} {
			testenv.Must(t, p.send(executeOn(p.ordersOp(), withoutIdem(p, ownKey)), order))
		}
		expect(t, "charges", s.bank.charges(), "tea, cake, jam")
		testenv.Must(t, p.send(executeOn(p.ordersOp(), withoutIdem(p, idemsKey)), "jam"))
		expect(t, "charges after a retry with StepKey", s.bank.charges(), "tea, cake, jam, jam")
	})
}

// startServerBeforeEnlist serves the route of startEnlistingServer under another guarantee.
func (s *shop) startServerBeforeEnlist(g idem.Guarantee, afterWrite func() error) *enlistingServer {
	e := &enlistingServer{process: s.start()}
	customerOf := func(r *http.Request) (string, error) { return r.Header.Get("X-Customer"), nil }
	protect := must(idemhttp.New(e.op("payments", g, idem.WithRetention(30*day)),
		idemhttp.WithPrincipal(customerOf), idemhttp.WithLogger(s.log.Logger())))
	e.handler = protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		customer := r.Header.Get("X-Customer")
		if g != idem.ExactlyOnce {
			s.exec("INSERT INTO ledger (entry) VALUES ($1)", customer)
		} else if err := book(r.Context(), customer); err != nil {
			return err
		}
		return afterWrite()
	}))
	return e
}

func TestSwitchToEnlistKeepsTheOldGuaranteeForEarlierKeys(t *testing.T) {
	t.Parallel()
	for g, wantLedger := range map[idem.Guarantee]string{
		idem.ExactlyOnce: "served, failed, crashed",
		idem.AtMostOnce:  "served, failed, crashed",
		idem.AtLeastOnce: "served, failed, crashed, failed, crashed",
	} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
				t.Helper()
				s.startServerBeforeEnlist(g, func() error { return nil }).request("served")
				s.startServerBeforeEnlist(g, timeOut).request("failed")
				var crashing *enlistingServer
				crashing = s.startServerBeforeEnlist(g, func() error { return crashing.crashNow() })
				crashing.request("crashed")
				s.exec("DO $$ BEGIN LOCK ledger; END $$") // waits until the server has rolled back the crashed transaction
				s.passAndPurge(pause)

				current := s.startEnlistingServer()
				for range 2 {
					expect(t, "a finished request", current.request("served"), "200")
					current.request("failed")
					current.request("crashed")
				}
				expect(t, "ledger", s.ledger(), wantLedger)
			})
		})
	}
}

func TestNewStoreAloneRecognizesTheOrdersThatRanOnBoth(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		s.bank.next(none, lostReply)
		testenv.Must(t, p.send(executingOnBothStores(p), "tea"))
		expect(t, "the second order", p.send(executingOnBothStores(p), "cake"), errTimeout)
		s.passAndPurge(pause)

		moved := executeOn(p.ordersOnTheNewStore(), p.fulfill)
		testenv.Must(t, p.send(moved, "cake"))
		s.bank.forgetKeys()
		testenv.Must(t, p.send(moved, "tea"))
		expect(t, "charges", s.bank.charges(), "tea, cake")
	})
}

// leaveEnlistedKeys leaves a key in each state on a route that uses Enlist. Every customer but
// "rolled-back" has paid.
func (s *shop) leaveEnlistedKeys() (customers []string) {
	e := s.startEnlistingServer(idem.WithRetention(30 * day))
	e.request("served")
	e.afterCommit = timeOut
	e.request("failed")
	e.afterCommit = e.crashNow
	e.request("crashed")

	e = s.startEnlistingServer(idem.WithRetention(30 * day))
	e.beforeCommit = timeOut
	e.request("rolled-back")
	return []string{"served", "failed", "crashed", "rolled-back"}
}

func TestSwitchBackFromEnlistMustPassThroughExactlyOnce(t *testing.T) {
	t.Parallel()
	const eachOnce = "served, failed, crashed, rolled-back"
	for name, test := range map[string]struct {
		guarantees []idem.Guarantee
		wantLedger string
	}{
		"ExactlyOnce":          {[]idem.Guarantee{idem.ExactlyOnce}, eachOnce},
		"then AtLeastOnce":     {[]idem.Guarantee{idem.ExactlyOnce, idem.AtLeastOnce}, eachOnce},
		"then AtMostOnce":      {[]idem.Guarantee{idem.ExactlyOnce, idem.AtMostOnce}, eachOnce},
		"AtLeastOnce directly": {[]idem.Guarantee{idem.AtLeastOnce}, "served, failed, crashed, failed, crashed, rolled-back"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
				t.Helper()
				customers := s.leaveEnlistedKeys()
				for _, g := range test.guarantees {
					s.passAndPurge(pause)
					current := s.startServerBeforeEnlist(g, func() error { return nil })
					for _, customer := range customers {
						current.request(customer)
					}
					expect(t, "a finished request", current.request("served"), "201")
				}
				expect(t, "ledger", s.ledger(), test.wantLedger)
			})
		})
	}
}
