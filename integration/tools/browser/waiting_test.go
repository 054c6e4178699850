package browser_test

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

func TestOneConfirmationSettlesTheUnknownPayoutsOfAnOutage(t *testing.T) {
	t.Parallel()
	const window = time.Second
	d := stores.Memory(t)
	service := payouts.Start(t, d, time.Hour, payouts.Bank{LosesReplies: true}, idem.WithLeaseTTL(window), idem.WithRerunWindow(window))
	service.Pay(150)
	service.ResumeAfter(window)
	url, b := serveConsole(t, d), openBrowser(t)

	b.do(chromedp.Navigate(url))
	b.see("150 may still settle themselves")
	b.fill("Ask the provider now", kb.Enter)
	b.see("a search can't be trusted yet")
	b.fill("why", "the search is back"+kb.Enter)
	b.see("Calls now due: 150.")
	if service.ResumeAfter(0); len(service.Seen().Saved) != 150 || service.Seen().Requests != 150 {
		t.Errorf("got %d saved payouts and %d requests, want 150", len(service.Seen().Saved), service.Seen().Requests)
	}
}

func TestHeldBackOrderIsFinishedFromItsPagesAdviceAlone(t *testing.T) {
	t.Parallel()
	d := allstores.Open(t, testenv.Postgres)
	service := payouts.Start(t, d, time.Hour, payouts.Bank{LosesReplies: true})
	service.Pay(1)
	service.Set(payouts.Bank{Step: "pay backup"})
	testenv.Must(t, service.Op.Wake(t.Context(), "send", "po-1"))
	service.ResumeAfter(d.Capabilities().ClockPrecision + time.Millisecond)

	b := openBrowser(t)
	b.openRecord(serveConsole(t, d), "po-1")
	b.see("If it took effect, record the call's result with “End this call manually”. That skips the rest of the function")
	fence := b.evaluate(`[...document.querySelectorAll("dt")].find(e => e.innerText === "Fence").nextElementSibling.innerText`)
	b.fill("action", " ", "result", `"tr_1"`, "checked", fence, "why", "the first bank paid"+kb.Enter)
	b.see("finish that work yourself")
	b.confirm("Record it")
	b.see("Result recorded.")

	service.Pay(1)
	service.ResumeAfter(0)
	if got, err := service.Op.ResultOf[string](t.Context(), "send", "po-1"); got != "tr_1" || err != nil || service.Seen().Requests != 1 {
		t.Errorf("got %q and %v after %d requests, want the first bank's receipt after one", got, err, service.Seen().Requests)
	}
}
