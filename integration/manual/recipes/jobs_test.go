package recipes_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func deadLetterShop(t *testing.T) (*shop, *shipper) {
	t.Helper()
	s := newShop(t)
	s.bank.next(decline)
	j := s.startShipper("ship")
	j.submit("e1", "Elm Street")
	expect(t, "dead letters", s.listed("failed"), "[e1]")
	return s, j
}

// See "Send a dead letter again" in run-jobs.md.
func TestRetriedDeadLetterSkipsItsFinishedSteps(t *testing.T) {
	t.Parallel()
	for _, providerRemembers := range []bool{false, true} {
		s, j := deadLetterShop(t)
		if !providerRemembers {
			s.bank.forgetKeys()
		}
		s.bank.next(lostReply)
		s.idem("retry", "e1", "--why", "fixed", "--yes")
		j.resume(time.Hour, 2, j.jobs)
		expect(t, "the ledger", s.ledger(), "book")
		expect(t, "the job shipped", s.bank.charges() == "Elm Street", !providerRemembers)
		expect(t, "the job is a dead letter again", len(s.listed("failed")) == 1, providerRemembers)
	}
}

func TestDeadLetterWithStepsIsFinishedManually(t *testing.T) {
	t.Parallel()
	s, j := deadLetterShop(t)
	expect(t, "idem show has the input", strings.Contains(s.idem("show", "e1"), "Elm Street"), true)
	must(s.bank.pay("manually", "Oak Street"))

	j.submit("e1", "Elm Street")
	j.resume(time.Hour, 1, j.jobs)
	expect(t, "shipments", s.bank.charges(), "Oak Street")
	expect(t, "the ledger", s.ledger(), "book")
}

func TestDeadLetterWithoutStepsIsCorrectedUnderANewKey(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.bank.next(decline, lostReply)
	p := s.start()
	jobs := p.op("jobs", idem.AtLeastOnce, declines)
	enqueue := must(idem.Later(jobs, "ship", idem.KeyOf(func(in shipment) string { return in.Key }),
		func(ctx context.Context, in shipment) error {
			return testenv.ErrorOf(s.bank.pay(stepKey(ctx), in.Address))
		}, idem.WithoutFingerprint()))
	for _, in := range []shipment{{"e1", "Elm Street"}, {"e1", "ignored"}, {"e1/2", "Oak Street"}, {"e1/2", "Oak Street"}} {
		testenv.Must(t, enqueue(p.ctx, in))
		p.settle(jobs)
	}
	p.resume(time.Hour, 1, jobs)
	expect(t, "shipments", s.bank.charges(), "Oak Street")
}

func TestOldDeadLetterStopsAtItsExpiredStep(t *testing.T) {
	t.Parallel()
	s, j := deadLetterShop(t)
	s.pass(5 * day)
	s.idem("purge")
	s.bank.forgetKeys()
	s.idem("retry", "e1", "--why", "fixed", "--yes")
	j.resume(time.Hour, 2, j.jobs)
	expect(t, "unknown outcomes", s.listed("unknown"), "[e1]")
	expect(t, "idem show has the input", strings.Contains(s.idem("show", "e1"), "Elm Street"), true)

	must(s.bank.pay("manually", "Elm Street"))
	s.resolveKey("e1", "--succeeded", "null")
	j.submit("e1", "Elm Street")
	j.resume(time.Hour, 1, j.jobs)
	expect(t, "shipments", s.bank.charges(), "Elm Street")
	expect(t, "the ledger", s.ledger(), "book")
}

// See "Troubleshoot a stuck event" in run-jobs.md, and "Restore a backup" in
// store-failures.md.
func TestResolvedJobRunsNoMore(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{{"--failed", "abandoned"}, {"--succeeded", "null"}} {
		s := newShop(t)
		s.bank.next(lostRequest)
		j := s.startShipper("ship")
		j.submit("e1", "Elm Street")
		expect(t, "waiting jobs", s.listed("waiting"), "[e1]")

		s.resolveKey("e1", flags...)
		j.submit("e1", "Elm Street")
		j.resume(time.Hour, 1, j.jobs)
		expect(t, "shipments", s.bank.charges(), "")
		expect(t, "the ledger", s.ledger(), "book")
	}
}

// See "Send a request at most once" in pay-without-untildone.md.
func TestJobContinuesFromItsSettledEmail(t *testing.T) {
	t.Parallel()
	for f, flags := range map[fault][]string{crash: {"--succeeded", "null"}, lostReply: {"--succeeded", "null"}, lostRequest: {"--not-run"}} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(f)
			start := func() *shipper {
				j := s.startShipper("ship")
				mails := j.op("mails", idem.AtMostOnce)
				j.ship = func(ctx context.Context, address string) error {
					return idem.Do(ctx, stepKey(ctx), func(context.Context) error {
						return testenv.ErrorOf(s.bank.pay(testenv.UniqueName(), address))
					}, idem.On(mails))
				}
				return j
			}
			start().submit("e1", "Elm Street")
			j := start()
			j.resume(time.Hour, 1, j.jobs)

			s.resolveKey(s.listed("unknown")[0], append(flags, "--no-check", "--operation", "mails")...)
			j.resume(time.Hour, 1, j.jobs)
			expect(t, "emails", s.bank.charges(), "Elm Street")
			expect(t, "the ledger", s.ledger(), "book")
			expect(t, "waiting jobs", s.listed("waiting"), "[]")
		})
	}
}
