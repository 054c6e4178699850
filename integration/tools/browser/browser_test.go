package browser_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// serveConsole serves a console in which the user "ann" may change records, and returns its
// address.
func serveConsole(t *testing.T, d driver.Driver) string {
	t.Helper()
	pages, err := console.New(d, console.WithResults(), console.WithActions(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	mux := http.NewServeMux()
	mux.Handle("/idem/", pages)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL + "/idem/"
}

func TestOperatorResolvesTheOldestUnknownPaymentByKeyboard(t *testing.T) {
	t.Parallel()
	payments, d := history(t)
	url := serveConsole(t, d)
	b := openBrowser(t)

	b.do(chromedp.EmulateViewport(900, 400), chromedp.Navigate(url))
	b.see("Unknown and stuck")
	b.photograph("console-overview.png")
	b.press("j") // selects the first record
	b.press(kb.Enter)
	b.see("What happened?")
	b.reach("action")
	b.press(" ")
	b.reach("result")
	b.press(`{"id":"ch_9","cents":500}`)
	b.reach("why")
	b.press("the bank has booked it")
	b.photograph("console-record.png")
	b.press(kb.Enter)
	b.see("Confirm this change")
	if p := pay(t, payments, "pay-42", nil); p.ran || !errors.Is(p.err, idem.ErrOutcomeUnknown) {
		t.Errorf("the payment was resolved without confirmation: %+v", p)
	}
	b.reach("Record it")
	b.press(kb.Enter)
	b.see("Result recorded.")
	if p := pay(t, payments, "pay-42", nil); p != (payment{charge: charge{"ch_9", 500}}) {
		t.Errorf("the next caller got %+v, want the recorded result", p)
	}

	b.do(chromedp.EmulateViewport(390, 400), chromedp.Navigate(url))
	b.see("pay-58")
	b.photograph("console-phone.png")
}

// inMemory returns the operation "payments" and its in-memory store.
func inMemory(t *testing.T) (*idem.Operation, driver.Driver) {
	t.Helper()
	d := stores.Memory(t)
	op := stores.Operation(t, "payments", d, idem.AtMostOnce)
	return op, d
}

func TestFormOfAnotherSiteCannotResolveAPayment(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	record, _, err := payments.Inspect(t.Context(), "pay-42")
	testenv.Must(t, err)
	target := serveConsole(t, d) + "change?scope=payments&key=pay-42"
	evil := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `<!doctype html><form method="post" action="%s"><input name="action" value="not-run"><input name="why" value="x">
			<input name="confirmed" value="yes"><input name="status" value="unknown"><input name="fence" value="%d">
			<button autofocus>You have won</button></form>`, html.EscapeString(target), record.Fence)
	}))
	t.Cleanup(evil.Close)
	b := openBrowser(t)
	b.do(chromedp.Navigate(strings.Replace(evil.URL, "127.0.0.1", "localhost", 1)), chromedp.Click("//button"),
		chromedp.WaitVisible("//*[contains(text(), 'cross-origin request')]"))
	if p := pay(t, payments, "pay-42", nil); p.ran || !errors.Is(p.err, idem.ErrOutcomeUnknown) {
		t.Errorf("another site has resolved the payment: %+v", p)
	}
}

func TestHTMLInAKeyAndItsResultIsShownAsText(t *testing.T) {
	t.Parallel()
	const attack = `<img src="x" onerror="document.body.textContent='attacked'">`
	payments, d := inMemory(t)
	pay(t, payments, attack, idem.Permanent(errors.New(attack)))
	url := serveConsole(t, d)
	b := openBrowser(t)
	b.do(chromedp.Navigate(url + "records"))
	b.see(attack)
	b.press("j" + kb.Enter)
	b.see("Failure")
	images, err := chromedp.Run(b.ctx, chromedp.Evaluate[int]("document.images.length"))
	testenv.Must(t, err)
	text, err := chromedp.Run(b.ctx, chromedp.Text("//main"))
	testenv.Must(t, err)
	if images != 0 || strings.Count(text, attack) != 2 {
		t.Errorf("the page has %d images, want none, and this text:\n%s", images, text)
	}
}
