package browser_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestBackAfterAChangeShowsTheRecordAndDropsTheOldDecision(t *testing.T) {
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
	b.do(chromedp.Click(`//input[@value="not-run"]`))
	b.fill("why", "asked the bank"+kb.Enter)
	b.confirm("Record it")
	b.see("Recorded as not run")
	pay(t, payments, "pay-42", context.DeadlineExceeded)

	for _, page := range []string{"confirmation", "form"} {
		b.evaluate(`document.querySelector("main").remove(), history.back(), ""`)
		b.see("The record changed since you last saw it")
		if chosen := b.evaluate(`document.querySelector(":checked")?.value ?? ""`); chosen != "" {
			t.Errorf("going back to the %s restored the choice %q", page, chosen)
		}
	}
}
