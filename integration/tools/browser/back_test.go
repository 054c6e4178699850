package browser_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestBackAfterAChangeNeverAppliesTheOldDecisionToTheNewRecord(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	payments := stores.Operation(t, "payments", d, idem.AtMostOnce)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	pages, err := console.New(d, console.WithActions(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	server := httptest.NewServer(pages)
	t.Cleanup(server.Close)

	b := openBrowser(t)
	b.openRecord(server.URL, "pay-42")
	const fence = `document.querySelector("[name=fence]").value`
	seen := b.evaluate(fence)
	b.do(chromedp.Click(`//input[@value="not-run"]`))
	b.fill("why", "asked the bank"+kb.Enter)
	b.confirm("Record it")
	b.see("Recorded as not run")
	pay(t, payments, "pay-42", context.DeadlineExceeded)

	for _, page := range []string{"confirmation", "form"} {
		b.evaluate(`document.body.dataset.left = "yes", history.back(), ""`)
		const hasLoaded = `!document.body.dataset.left && document.readyState === "complete"`
		ctx, cancel := context.WithTimeout(b.ctx, patience)
		for loaded := false; !loaded && ctx.Err() == nil; {
			loaded, _ = chromedp.Run(ctx, chromedp.Evaluate[bool](hasLoaded)) // this fails between pages
		}
		cancel()

		// If the browser still had the whole page, that's for the old record, so load it as a browser
		// would that didn't.
		if b.evaluate(fence) == seen {
			b.do(chromedp.Reload())
		}
		text, chosen := b.evaluate("document.body.innerText"), b.evaluate(`document.querySelector(":checked")?.value ?? ""`)
		if !strings.Contains(text, "The record changed since you last saw it") || chosen != "" {
			t.Errorf("back at the %s, got the choice %q and\n%s\nwant a notice and no choice", page, chosen, text)
		}
	}
}
