package browser_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestOperatorCorrectsAnHTTPPaymentThatWasResolvedWrongly(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	charges := 0
	api := protect(idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error {
		charges++
		return context.DeadlineExceeded
	}))
	post := func() *httptest.ResponseRecorder {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/payments", http.NoBody)
		r.Header.Set("Idempotency-Key", "pay-42")
		w := httptest.NewRecorder()
		api.ServeHTTP(w, r)
		return w
	}
	post()

	b := openBrowser(t)
	b.do(chromedp.Navigate(serveConsole(t, d)))
	b.see("1 unknown")
	b.press("j" + kb.Enter)
	b.see("What happened?")
	b.recordResponse("402", "Cache-Control: no-store", `{"error":"declined"}`)
	b.see("failed")
	if w := post(); w.Code != http.StatusPaymentRequired {
		t.Errorf("after the mistake, the client got %d, want 402", w.Code)
	}

	b.reach("Correct this outcome")
	b.press(kb.Enter)
	b.recordResponse("201", "Location: /payments/9", `{"id":"ch_9"}`)
	b.see("succeeded")
	w := post()
	got := fmt.Sprintf("%d %s %s %s", w.Code, w.Header().Get("Location"), w.Header().Get("Content-Type"), w.Body)
	if want := `201 /payments/9 application/json {"id":"ch_9"}`; got != want || charges != 1 {
		t.Errorf("the client got %s after %d charges, want %s after one", got, charges, want)
	}
}

// recordResponse fills in the form of an HTTP record, and confirms it.
func (b browser) recordResponse(code, header, body string) {
	b.t.Helper()
	for _, field := range [][2]string{{"action", " "}, {"code", code}, {"headers", header}, {"body", body}, {"why", "ticket 7" + kb.Enter}} {
		b.reach(field[0])
		b.press(field[1])
	}
	b.see("Confirm this change")
	b.reach("Record it")
	b.press(kb.Enter)
	b.see("Response recorded.")
}
