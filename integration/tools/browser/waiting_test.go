package browser_test

import (
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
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
