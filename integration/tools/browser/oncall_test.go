package browser_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// openRecord searches for a key, and opens the first record that's listed.
func (b browser) openRecord(consoleURL, key string) {
	b.t.Helper()
	b.do(chromedp.Navigate(consoleURL))
	b.see("Unknown and stuck")
	b.fill("key", key+kb.Enter)
	b.see("Show")
	b.press("j" + kb.Enter)
	b.see("Guarantee")
}

// fill types into the fields, which are pairs of a name and a text.
func (b browser) fill(fields ...string) {
	b.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		b.reach(fields[i])
		b.press(fields[i+1])
	}
}

func (b browser) confirm(button string) {
	b.t.Helper()
	b.see("Confirm this change")
	b.fill(button, kb.Enter)
}

func (b browser) evaluate(script string) string {
	b.t.Helper()
	text, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](script))
	testenv.Must(b.t, err)
	return text
}

func TestOperatorSettlesAStepAndContinuesItsSaga(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	payouts := stores.Operation(t, "payouts", d, idem.AtLeastOnce)
	payments := 0
	payOut, err := idem.Wrap(payouts, "pay out", idem.KeyOf(func(id string) string { return idem.JoinKey("ann", id) }),
		func(ctx context.Context, id string) (string, error) {
			if id == "p6" { // a result to compare with
				return idem.Step(ctx, "pay", func(context.Context) (string, error) { return "tr_0", nil })
			}
			if _, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil }); err != nil {
				return "", err
			}
			return idem.Step(ctx, "pay", func(context.Context) (string, error) { payments++; return "", context.DeadlineExceeded })
		}, idem.Resumable())
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(payOut(t.Context(), "p6")))
	_, _ = payOut(t.Context(), "p7")

	b := openBrowser(t)
	b.openRecord(serveConsole(t, d), "p7")
	b.see("What happened to the step?")
	b.fill("action", " ", "result", `"tr_1"`, "why", "the bank paid"+kb.Enter)
	b.confirm("Record it")
	b.see("Step recorded.")
	b.fill("why", "the bank paid"+kb.Enter)
	b.confirm("Continue the call")
	b.see("The call continues")
	if got, err := payOut(t.Context(), "p7"); got != "tr_1" || err != nil || payments != 1 {
		t.Errorf("got %q, %v after %d payments, want the recorded transfer after one", got, err, payments)
	}
}

// enqueue stores a job for each key, whose runs fail with err.
func enqueue(t *testing.T, d driver.Driver, handler string, err error, keys ...string) {
	t.Helper()
	events := stores.Operation(t, "events", d, idem.AtLeastOnce)
	send, wrapErr := idem.Later(events, handler, idem.KeyOf(strings.Clone), func(context.Context, string) error { return err })
	testenv.Must(t, wrapErr)
	for _, key := range keys {
		testenv.Must(t, send(t.Context(), key))
	}
	testenv.Must(t, events.Drain(t.Context()))
}

func TestJobIsNotDeletedFromATabThatWasOpenBeforeItWasRetried(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	enqueue(t, d, "mail", context.DeadlineExceeded, "event-1")
	url, first, second := serveConsole(t, d), openBrowser(t), openBrowser(t)
	first.openRecord(url, "event-1")
	second.openRecord(url, "event-1")

	first.fill("why", "the broker is back"+kb.Enter)
	first.confirm("Run now")
	first.see("The job is now due")
	second.fill("Delete this record", kb.Enter, "why", "obsolete"+kb.Enter)
	second.see("someone had the job run now")
}

func TestDoubleClickOnASlowLinkSucceeds(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	pay(t, payments, "pay-41", nil)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	pages, err := console.New(d, console.WithActions(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	var clicks atomic.Int64
	saved := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/saved" { // tells the page when to click again
			<-saved
			return
		}
		if r.PostFormValue("confirmed") == "" || clicks.Add(1) > 1 {
			pages.ServeHTTP(w, r)
			return
		}
		pages.ServeHTTP(httptest.NewRecorder(), r)
		close(saved)
		<-r.Context().Done() // the second click abandons this response
	}))
	t.Cleanup(server.Close)

	b := openBrowser(t)
	b.openRecord(server.URL, "pay-42")
	b.fill("action", " ", "result", `{"id":"ch_9","cents":500}`, "why", "booked"+kb.Enter)
	b.see("Confirm this change")
	b.evaluate(`{
		const button = document.querySelector("button.primary"), script = document.createElement("script");
		script.src = "/saved";
		script.onload = script.onerror = () => button.click();
		document.head.append(script);
		button.click();
		""
	}`)
	b.see("Result recorded.")
	if n := clicks.Load(); n != 2 {
		t.Errorf("the form was sent %d times, want 2", n)
	}
}

func TestReloadedPageShowsTheCurrentStateAndWhoSettledIt(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	pay(t, payments, "pay-41", nil)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	b := openBrowser(t)
	b.openRecord(serveConsole(t, d), "pay-42")
	b.fill("action", kb.ArrowDown+kb.ArrowDown, "why", "the bank has no record"+kb.Enter)
	b.confirm("Record it")
	b.see("Recorded as not run")

	pay(t, payments, "pay-42", nil)
	b.do(chromedp.Reload())
	b.see("This is its current state")
	if text := b.evaluate("document.body.innerText"); strings.Contains(text, "Recorded as not run") || strings.Contains(text, "By an operator") {
		t.Errorf("the page of a call that succeeded by itself says\n%s", text)
	}

	b.fill("Correct this outcome", kb.Enter, "action", " ", "result", `{"id":"ch_9","cents":500}`, "why", "wrong ID"+kb.Enter)
	b.confirm("Record it")
	b.see("By an operator")
}

func TestHandlersDeadLettersAreListedAloneAndStayListedAsNotRun(t *testing.T) {
	t.Parallel()
	d, rejected := stores.Memory(t), idem.Permanent(errors.New("rejected"))
	enqueue(t, d, "mail", rejected, "mail-1", "mail-2")
	enqueue(t, d, "sms", rejected, "sms-1")
	url, b := serveConsole(t, d), openBrowser(t)

	b.openRecord(url, "mail-1")
	b.fill("Correct this outcome", kb.Enter, "action", kb.ArrowDown+kb.ArrowDown, "why", "never sent"+kb.Enter)
	b.confirm("Record it")
	b.see("Send it again")

	b.do(chromedp.Navigate(url))
	b.see("Waiting")
	if text := b.evaluate("document.body.innerText"); !strings.Contains(text, "Dead letters: 2") {
		t.Errorf("the overview lacks the corrected dead letter:\n%s", text)
	}
	b.fill("Dead letters", kb.Enter)
	b.see("These are the dead letters of")
	if keys := b.evaluate(`[...document.querySelectorAll(".key")].map(e => e.innerText).sort().join()`); keys != "mail-1,mail-2" {
		t.Errorf("the link lists %s, want only that handler's dead letters", keys)
	}
}

func TestKeyCopiedFromAPageFindsItsRecord(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	keys := []string{"a b-42", "a  b-42", "a\u3000b-42", "👩\u200d💻-42"}
	for _, key := range keys {
		pay(t, payments, key, nil)
	}
	url, b := serveConsole(t, d), openBrowser(t)

	const shown = `[...document.querySelectorAll(".key")].map(e => e.innerText).join("\n")`
	b.do(chromedp.Navigate(url + "records"))
	b.see("Show")
	copied := strings.Split(b.evaluate(shown), "\n")
	found := map[string]bool{}
	for _, text := range copied {
		b.do(chromedp.Navigate(url))
		b.see("Unknown and stuck")
		b.fill("key", text+kb.Enter)
		b.see("Show")
		found[b.evaluate(`[...document.querySelectorAll(".key a")].map(e => new URL(e.href).searchParams.get("key")).join()`)] = true
	}
	for _, key := range keys {
		if !found[key] {
			t.Errorf("searching for %q found %v, but never just %q", copied, found, key)
		}
	}
}

func TestTypedOutcomeSurvivesCancelAndBack(t *testing.T) {
	t.Parallel()
	payments, d := inMemory(t)
	pay(t, payments, "pay-41", nil)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	url, b := serveConsole(t, d), openBrowser(t)

	const receipt = `{"id":"ch_9","cents":500}`
	for name, leave := range map[string]func(){
		"cancel": func() { b.fill("Cancel", kb.Enter) },
		"back":   func() { b.evaluate(`history.back(); ""`) },
	} {
		b.openRecord(url, "pay-42")
		b.fill("action", " ", "result", receipt, "why", "booked"+kb.Enter)
		b.see("Confirm this change")
		leave()
		// see can't follow a page that the browser restores from its history.
		const hasLoaded = `!!document.querySelector("#resolve") && document.readyState === "complete"`
		ctx, cancel := context.WithTimeout(b.ctx, patience)
		for loaded := false; !loaded && ctx.Err() == nil; {
			loaded, _ = chromedp.Run(ctx, chromedp.Evaluate[bool](hasLoaded)) // this fails between pages
		}
		cancel()
		const typed = `(f => [f.elements.action.value, f.result.value, f.why.value].join(" "))(document.querySelector("#resolve ~ form"))`
		if got, want := b.evaluate(typed), "succeeded "+receipt+" booked"; got != want {
			t.Errorf("after %s, the form has %q, want %q", name, got, want)
		}
	}
}
