package browser_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// pendingPayments stores payments whose provider was down. resume runs those that are due, now that
// it's back, and counts them.
func pendingPayments(t *testing.T, n int) (d driver.Driver, resume func() int64) {
	t.Helper()
	d = stores.Memory(t)
	op := stores.Operation(t, "payments", d, idem.AtLeastOnce, idem.WithLeaseTTL(time.Hour))
	var charges atomic.Int64
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (bool, error) {
		return idem.Step(ctx, "charge", func(ctx context.Context) (bool, error) {
			if run, _ := idem.FromContext(ctx); run.Number() == 1 {
				return false, errors.New("503 Service Unavailable")
			}
			charges.Add(1)
			return true, nil
		})
	}, idem.UntilDone())
	testenv.Must(t, err)
	for i := range n {
		_, _ = pay(t.Context(), "order-"+strconv.Itoa(i))
	}
	return d, func() int64 {
		testenv.Must(t, op.ResumeOnce(t.Context()))
		return charges.Swap(0)
	}
}

func TestOperatorRunsOnePendingPaymentAndThenTheRest(t *testing.T) {
	t.Parallel()
	d, resume := pendingPayments(t, 3)
	url, b := serveConsole(t, d), openBrowser(t)

	b.openRecord(url, "order-0")
	b.fill("why", "the provider is back"+kb.Enter)
	b.confirm("Run now")
	b.see("Reload this page")
	if got := resume(); got != 1 {
		t.Fatalf("Resume made %d charges, want 1", got)
	}
	b.do(chromedp.Reload())
	b.see("Duplicates receive the result")
	if alert := b.evaluate("document.querySelector('[role=alert]')?.innerText ?? ''"); alert != "" {
		t.Errorf("the payment succeeded as expected, but the page has the alert %q", alert)
	}

	b.do(chromedp.Navigate(url))
	b.fill("See why they failed, and run them now", kb.Enter)
	b.see("By last error")
	b.fill("why", "the provider is back"+kb.Enter)
	b.see("Calls now due: 2.")
	if got := resume(); got != 2 {
		t.Errorf("Resume made %d charges, want 2", got)
	}
}

func TestNoPageScrollsSidewaysOnAPhoneWithLargeText(t *testing.T) {
	t.Parallel()
	d, _ := pendingPayments(t, 1)
	url, b := serveConsole(t, d), openBrowser(t)
	const overflow = `document.documentElement.style.fontSize = '200%';
		document.querySelectorAll('details').forEach(d => d.open = true);
		String(document.documentElement.scrollWidth - document.documentElement.clientWidth)`

	for _, page := range []string{"", "records", "record?scope=8:payments,6:charge,&key=order-0", "unfinished?operation=payments&function=charge"} {
		b.do(chromedp.EmulateViewport(360, 700), chromedp.Navigate(url+page))
		b.see("payments")
		if got := b.evaluate(overflow); got != "0" {
			t.Errorf("the page %q is %s pixels too wide", page, got)
		}
	}
}
