package recipes_test

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// See "Try another card after a decline" in protect-a-function.md.
func TestAnotherCardUnderTheNextAttemptNumberPaysOnce(t *testing.T) {
	t.Parallel()
	eachFault(t, func(t *testing.T, s *shop, f fault) {
		t.Helper()
		first, second := payout{"ann", idem.JoinKey("order-7", "1"), "visa"}, payout{"ann", idem.JoinKey("order-7", "2"), "amex"}
		s.bank.next(decline, f)
		g := s.startSaga()
		expect(t, "the first card", g.request(first), http.StatusPaymentRequired)
		g.request(second)

		s.pass(time.Minute)
		g = s.startSaga()
		expect(t, "the second card's retry", g.request(second), unlessDeclined(f, http.StatusOK, http.StatusPaymentRequired))
		expect(t, "the first card's duplicate", g.request(first), http.StatusPaymentRequired)
		expect(t, "charges", s.bank.charges(), unlessDeclined(f, "amex", ""))
		expect(t, "the ledger", s.ledger(), "reserve, release, reserve, "+unlessDeclined(f, "book", "release"))
	})
}

// See "Try another card after a decline" in protect-a-function.md.
func TestDoubleClickWithABackupCardPaysOnceOnlyIfTheIncrementIsConditional(t *testing.T) {
	t.Parallel()
	for condition, wantCharges := range map[string]string{"attempt = $1": "amex", "$1 > 0": "amex, amex"} {
		s := newShop(t)
		s.exec("CREATE TABLE orders AS SELECT 1 AS attempt")
		s.bank.next(decline)
		g := s.startSaga()
		pay := func(card string) int {
			return g.request(payout{"ann", idem.JoinKey("order-7", s.text("SELECT attempt FROM orders")), card})
		}

		for range 2 {
			expect(t, "the first card", pay("visa"), http.StatusPaymentRequired)
		}
		for range 2 {
			s.exec("UPDATE orders SET attempt = attempt + 1 WHERE "+condition, 1)
			expect(t, "the backup card", pay("amex"), http.StatusOK)
			s.pass(time.Hour)
		}
		expect(t, "charges with "+condition, s.bank.charges(), wantCharges)
	}
}

// See "Pay through a provider without idempotency keys" in build-a-saga.md.
func TestSagaContinuesFromItsSettledPayment(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault           fault
		outcome         idem.Outcome
		ledger, charges string
		status          int
	}{
		"paid":     {crash, idem.Succeeded("id of tea"), "reserve, book", "tea", http.StatusOK},
		"not run":  {lostRequest, idem.NotRun(), "reserve, book", "tea", http.StatusOK},
		"canceled": {lostRequest, idem.Failed(errDeclined), "reserve, release", "", http.StatusPaymentRequired},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(c.fault)
			g := s.startSaga()
			g.payAtMostOnce()
			g.request(teaPayout)

			s.pass(time.Minute)
			g = s.startSaga()
			testenv.Must(t, g.payAtMostOnce().Resolve(g.ctx, s.listed("unknown")[0], c.outcome))
			g.resume(time.Hour, 1, g.payouts)
			expect(t, "the ledger", s.ledger(), c.ledger)
			expect(t, "the client's retry", g.request(teaPayout), c.status)
			expect(t, "charges", s.bank.charges(), c.charges)
		})
	}
}

// See "When a call stays unfinished" in build-a-saga.md.
func TestAbandonedSagaIsSettledWithTheCommand(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault           fault
		flags           []string
		manually        string
		ledger, charges string
		status          int
	}{
		"not run, unpaid": {lostRequest, []string{"--not-run"}, "", "reserve, book", "tea", http.StatusOK},
		"not run, paid":   {lostReply, []string{"--not-run"}, "", "reserve, book", "tea", http.StatusOK},
		"succeeded":       {lostReply, []string{"--skip-steps", "--no-check", "--succeeded", `"id of tea"`}, "book", "reserve, book", "tea", http.StatusOK},
		"failed":          {lostRequest, []string{"--skip-steps", "--failed", "canceled"}, "release", "reserve, release", "", http.StatusGone},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(c.fault)
			g := s.startSaga()
			g.request(teaPayout)
			g.giveUp()

			shown := s.idem("show", teaPayout.key(), "--step", "pay", "--purpose", "provider")
			_, paid := s.bank.replies[regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`).FindString(shown)]
			expect(t, "the provider knows the printed key", paid, c.fault == lostReply)

			s.resolveKey(teaPayout.key(), c.flags...)
			if c.manually != "" {
				s.exec("INSERT INTO ledger (entry) VALUES ($1)", c.manually)
			}
			g.resume(time.Second, 1, g.payouts)
			expect(t, "the ledger", s.ledger(), c.ledger)
			expect(t, "the client's retry", g.request(teaPayout), c.status)
			expect(t, "charges", s.bank.charges(), c.charges)
		})
	}
}

// build-a-saga.md tells operators to check their own tables, because idem show can miss a StepOn that
// committed.
func TestStepThatCommittedJustBeforeACrashIsNotBookedAgain(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	g := s.startSaga()
	g.afterBook = g.crash
	g.request(teaPayout)
	s.pass(time.Minute)

	s.resolveKey(teaPayout.key(), "--no-check", "--succeeded", `"id of tea"`)
	s.exec("INSERT INTO ledger (entry) SELECT 'book' WHERE NOT EXISTS (SELECT FROM ledger WHERE entry = 'book')")
	g = s.startSaga()
	g.resume(time.Hour, 1, g.payouts)
	expect(t, "the client's retry", g.request(teaPayout), http.StatusOK)
	expect(t, "the ledger", s.ledger(), "reserve, book")
	expect(t, "charges", s.bank.charges(), "tea")
}

// See "Erase results that were already stored" in erase-personal-data.md.
func TestErasureLeavesTheLedgerAlone(t *testing.T) {
	t.Parallel()
	scope := idem.WithScope("pay out")
	finish := func(s *shop) *saga {
		s.startSaga().request(teaPayout)
		g := s.startSaga()
		g.resume(time.Hour, 1, g.payouts)
		return g
	}

	t.Run("Correct", func(t *testing.T) {
		t.Parallel()
		eachFault(t, func(t *testing.T, s *shop, f fault) {
			t.Helper()
			g := finish(s)
			record, _, err := g.payouts.Inspect(g.ctx, teaPayout.key(), scope)
			testenv.Must(t, err)
			anonymous := unlessDeclined(f, idem.Succeeded("erased"), idem.Failed(errDeclined))
			testenv.Must(t, g.payouts.Correct(g.ctx, teaPayout.key(), anonymous, scope, idem.IfUnchanged(record)))

			result, err := g.payOut(g.ctx, teaPayout)
			expect(t, "a duplicate", []any{result, errors.Is(err, errDeclined)}, unlessDeclined(f, "[erased false]", "[ true]"))
			expect(t, "the ledger", s.ledger(), unlessDeclined(f, "reserve, book", "reserve, release"))
			s.pass(4 * day)
			s.idem("purge")
			expect(t, "rows that name the person", s.rowsWith("3:ann,"), 0)
		})
	})
	t.Run("Forget", func(t *testing.T) {
		t.Parallel()
		eachFault(t, func(t *testing.T, s *shop, f fault) {
			t.Helper()
			g := finish(s)
			expect(t, "unfinished calls", s.listed("unfinished"), "[]")
			testenv.Must(t, g.payouts.Forget(g.ctx, teaPayout.key(), scope))
			g.resume(11*time.Minute, 1, g.payouts)
			s.idem("purge")
			expect(t, "rows that name the person", s.rowsWith("3:ann,"), 0)
			expect(t, "the ledger", s.ledger(), unlessDeclined(f, "reserve, book", "reserve, release"))
		})
	})
}

// rowsWith counts idem's rows that contain the text.
func (s *shop) rowsWith(text string) string {
	s.t.Helper()
	return s.text("SELECT count(*) FROM idem_records WHERE position($1 IN scope || id || coalesce(outcome, '')) > 0", []byte(text))
}

// See "What a duplicate receives" in protect-a-function.md.
func TestCorruptedOutcomeIsReplacedWithoutRunningAgain(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	g := s.startSaga()
	g.request(teaPayout)
	g.settle(g.payouts)
	s.exec("UPDATE idem_records SET outcome = set_byte(outcome, length(outcome) - 6, 255 - get_byte(outcome, length(outcome) - 6)) WHERE id = $1",
		[]byte(teaPayout.key()))
	_, err := g.payOut(g.ctx, teaPayout)
	expect(t, "the outcome is unreadable", errors.Is(err, idem.ErrUnreadable), true)

	scope := idem.WithScope("pay out")
	record, _, err := g.payouts.Inspect(g.ctx, teaPayout.key(), scope)
	testenv.Must(t, err)
	testenv.Must(t, g.payouts.Correct(g.ctx, teaPayout.key(), idem.Succeeded("id of tea"), scope, idem.IfUnchanged(record)))
	expect(t, "a duplicate", g.request(teaPayout), http.StatusOK)
	expect(t, "the ledger", s.ledger(), "reserve, book")
}

// See "If the deployment adds a principal" in deploy-a-change.md.
func TestCallerWhoMeetsAnotherCallersOldRecordUsesANewKey(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	payments, ledger := p.op("payments", idem.AtLeastOnce), p.op("ledger", idem.ExactlyOnce)
	pay := func(customer, key string, opts ...idem.ExecuteOption) error {
		return idem.Do(p.ctx, key, func(ctx context.Context) error { return bookStep(ctx, ledger, customer) }, append(opts, idem.On(payments))...)
	}
	payInScope := func(customer, key string) error {
		return pay(customer, key, idem.WithScope(customer), idem.WithFingerprint(customer),
			idem.WithFormerKey(func(key string, _ []string) (string, []string) { return key, nil }))
	}

	testenv.Must(t, pay("ann", "k"))
	expect(t, "bob's call is held", errors.Is(payInScope("bob", "k"), idem.ErrOutcomeUnknown), true)
	testenv.Must(t, payInScope("bob", "another"))
	testenv.Must(t, payInScope("bob", "another"))
	expect(t, "ann's retry is held", errors.Is(payInScope("ann", "k"), idem.ErrOutcomeUnknown), true)
	expect(t, "the ledger", s.ledger(), "ann, bob")
}

// See "Restore a backup" in store-failures.md.
func TestSagaThatARestoreLostIsRecordedWithoutPayingAgain(t *testing.T) {
	t.Parallel()
	eachFault(t, func(t *testing.T, s *shop, f fault) {
		t.Helper()
		g := s.startSaga()
		restore := s.backUpRecordsAndLedger()
		g.request(teaPayout)
		g = s.startSaga()
		g.resume(time.Hour, 1, g.payouts)
		restore()
		s.bank.forgetKeys()

		p := s.start()
		record := must(idem.Wrap(p.op("payouts", idem.AtLeastOnce, declines), "pay out", idem.KeyOf(payout.key),
			func(context.Context, payout) (string, error) {
				return unlessDeclined(f, "id of tea", ""), unlessDeclined(f, nil, idem.Permanent(errDeclined))
			}, idem.Resumable(), idem.WithInputFingerprint(), idem.WithoutCancel()))
		want := unlessDeclined(f, http.StatusOK, http.StatusPaymentRequired)
		expect(t, "the replacement", sagaStatus(testenv.ErrorOf(record(p.ctx, teaPayout))), want)

		expect(t, "the client's retry", s.startSaga().request(teaPayout), want)
		expect(t, "charges", s.bank.charges(), unlessDeclined(f, "tea", ""))
		expect(t, "the ledger, which the operator has to redo", s.ledger(), "")
	})
}

// backUpRecordsAndLedger returns a function that restores idem's table and the ledger to their
// current state.
func (s *shop) backUpRecordsAndLedger() (restore func()) {
	s.exec("CREATE TABLE old_records AS TABLE idem_records; CREATE TABLE old_ledger AS TABLE ledger")
	return func() {
		s.exec("DELETE FROM idem_records; DELETE FROM ledger; INSERT INTO idem_records TABLE old_records; INSERT INTO ledger TABLE old_ledger")
	}
}
