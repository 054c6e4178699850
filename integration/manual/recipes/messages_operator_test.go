package recipes_test

// This file follows the warnings that the command gives an operator.

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestMessageAboutARecordedFailureGetsASagasFundsReleased(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		usesCommand, usesCode, namesError bool
		wantLedger                        string
	}{
		"named the error":      {namesError: true, wantLedger: "reserve, release"},
		"followed the help":    {usesCode: true, wantLedger: "reserve, release"},
		"followed the warning": {usesCommand: true, usesCode: true, wantLedger: "reserve, release"},
		"ignored":              {usesCommand: true, wantLedger: "reserve"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			g := s.startSaga()
			payments := g.payAtMostOnce()
			s.bank.next(lostRequest)
			expect(t, "the first request", g.request(teaPayout), http.StatusServiceUnavailable)
			reference := s.listed("unknown")[0]
			expectAdvice(t, s.idem("resolve", "--help"), "won't release its funds", "pass idem.Failed with your own error")

			record := payments.Resolve
			if c.usesCommand {
				printed := s.idem("resolve", reference, "--failed", "declined", "--yes", "--why", "the provider's export")
				expectAdvice(t, printed, "won't release its funds", "call Operation.Resolve or Correct from your code")
				g.resume(time.Hour, 1, g.payouts)
				record = payments.Correct
			}
			if c.namesError {
				s.idem("resolve", reference, "--failed", "no funds", "--error", "declined", "--yes", "--why", "the provider's export")
			}
			if c.usesCode {
				seen, _, err := payments.Inspect(g.ctx, reference)
				testenv.Must(t, err)
				testenv.Must(t, record(g.ctx, reference, idem.Failed(errDeclined), idem.IfUnchanged(seen)))
			}
			g.resume(time.Hour, 2, g.payouts)
			expect(t, "ledger", s.ledger(), c.wantLedger)
			expect(t, "charges", s.bank.charges(), "")
		})
	}
}

func TestMessageAboutNotRunKeepsAFunctionFromPayingWithoutFunds(t *testing.T) {
	t.Parallel()
	expectAdvice(t, commentAbove("resolve.go", "func (op *Operation) Correct"), "Never use NotRun after the function compensated")

	followAndIgnore(t, "reserve, release, reserve, book", "reserve, release, book", func(t *testing.T, s *shop, follows bool) string {
		t.Helper()
		payOut := s.startAtMostOncePayouts()
		s.bank.next(decline)
		expect(t, "the first call", payOut("p7"), errDeclined)
		expectAdvice(t, s.idem("resolve", "--help"), "Never use --not-run after a function compensated")

		if follows {
			expect(t, "its retry is declined", payOut("p7") != nil, true)
			testenv.Must(t, payOut("p8"))
		} else {
			fence := strings.TrimSpace(s.runScript("idem show p7 --json | jq .fence"))
			printed := s.idem("resolve", "p7", "--replace", "--fence", fence, "--not-run", "--yes", "--why", "the card works now")
			expectAdvice(t, printed, "releasing reserved funds, its next run can pay without them")
			testenv.Must(t, payOut("p7"))
		}
		expect(t, "charges", s.bank.charges(), "tea")
		return s.ledger()
	})
}
