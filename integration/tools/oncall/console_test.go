package oncall_test

import (
	"context"
	"errors"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// page is a response of the console, which can also send the next request.
type page struct {
	t       *testing.T
	console http.Handler
	status  int
	body    string
}

// patientStore ignores the console's time limits for reading other records, so that what a page shows
// doesn't depend on how busy the server is.
type patientStore struct{ driver.Driver }

func (s patientStore) Unwrap() driver.Driver { return s.Driver }

func (s patientStore) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	lister, _ := driver.As[driver.Lister](s.Driver)
	return lister.List(context.WithoutCancel(ctx), p)
}

func (s patientStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	inspector, _ := driver.As[driver.Inspector](s.Driver)
	return inspector.Inspect(context.WithoutCancel(ctx), p)
}

func openConsole(t *testing.T, store driver.Driver) page {
	t.Helper()
	pages, err := console.New(patientStore{store}, console.WithResults(), console.WithLogger(slog.New(slog.DiscardHandler)),
		console.WithActions(func(*http.Request) (string, error) { return "bo", nil }))
	testenv.Must(t, err)
	return page{t: t, console: pages}
}

func (p page) send(method, link string, form url.Values) page {
	r := httptest.NewRequestWithContext(p.t.Context(), method, "/"+link, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	p.console.ServeHTTP(w, r)
	if next := w.Header().Get("Location"); next != "" {
		return p.get(next)
	}
	p.status, p.body = w.Code, w.Body.String()
	return p
}

func (p page) get(link string) page { return p.send(http.MethodGet, link, nil) }

var (
	recordLink  = regexp.MustCompile(`<th class="key" scope="row"><a href="([^"]+)"`)
	nextLink    = regexp.MustCompile(`href="([^"]+)" rel="next"`)
	formAction  = regexp.MustCompile(`method="post" action="([^"]+)"`)
	hiddenField = regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`)
)

func (p page) all(pattern *regexp.Regexp) (links []string) {
	for _, m := range pattern.FindAllStringSubmatch(p.body, -1) {
		links = append(links, html.UnescapeString(m[1]))
	}
	return links
}

// find searches for a key, and opens the only record that's listed.
func (p page) find(typed string) page {
	p.t.Helper()
	list := p.get("records?key=" + url.QueryEscape(typed))
	links := list.all(recordLink)
	if len(links) != 1 {
		p.t.Fatalf("the search for %q lists %q, want one record", typed, links)
	}
	return p.get(links[0])
}

// submit sends the page's hidden fields along with pairs of names and values.
func (p page) submit(filled ...string) page {
	form := url.Values{"why": {"asked the bank"}}
	for _, m := range hiddenField.FindAllStringSubmatch(p.body, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	for i := 0; i < len(filled); i += 2 {
		form.Set(filled[i], filled[i+1])
	}
	return p.send(http.MethodPost, p.all(formAction)[0], form)
}

func (p page) want(status int, texts ...string) page {
	p.t.Helper()
	for _, text := range texts {
		if p.status != status || !strings.Contains(html.UnescapeString(p.body), text) {
			p.t.Fatalf("got the status %d, want %d and %q in\n%s", p.status, status, text, p.body)
		}
	}
	return p
}

func TestConsoleFindsShowsAndContinuesASagaByItsClientsKey(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		testenv.Must(t, errors.Join(s.resolve(idem.NotRun()), s.ResumeOnce(t.Context())))
		s.giveUp()

		record := openConsole(t, store).find(` "p7" `)
		record.want(http.StatusOK, `"Cents": 500`, "<bdi>reserve</bdi>", "Interrupted steps", "<li><bdi>pay</bdi></li>", errTimeout.Error())
		if strings.Contains(record.body, "did not run, or had no effect") {
			t.Error("the page asks whether a saga ran, instead of offering to continue it")
		}

		record.submit("action", "not-run").want(http.StatusOK, `so they run again: ["pay"]`)
		record.submit("action", "step-succeeded", "result", "{}").want(http.StatusUnprocessableEntity, "empty result")
		record = record.submit("action", "step-succeeded", "result", `{"ID":"tr_0","Cents":500}`, "override", "yes").
			submit().want(http.StatusOK, "Step recorded", "tr_0")
		record = record.submit("action", "step-succeeded", "result", `{"ID":"tr_1","Cents":500}`, "override", "yes").
			want(http.StatusOK, "replaces the step").submit()
		confirmation := record.submit("action", "not-run", "replace", "").want(http.StatusOK, "continues after its finished steps")
		if strings.Contains(confirmation.body, "so they run again") || strings.Contains(record.body, "Last error") {
			t.Error("the pages still warn about a step that has an outcome, or show its old error")
		}
		confirmation.submit().want(http.StatusOK, "The call continues")
		testenv.Must(t, s.ResumeOnce(t.Context()))
		s.wantEffects("reserve", "pay", "pay", "book tr_1")
	})
}

func TestConsoleRefusesAStaleFormAndSaysWhatChanged(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s, site := stalled(t, store, reservePayAndBook), openConsole(t, store)
		wantRefusal := func(stale page, change string) {
			t.Helper()
			for _, confirmed := range []string{"", "yes"} {
				if p := stale.submit("action", "forget", "confirmed", confirmed).want(http.StatusConflict, change); strings.Contains(p.body, "(fence") {
					t.Errorf("the refusal mentions fences:\n%s", p.body)
				}
			}
		}

		stale := site.find("p7")
		testenv.Must(t, s.resolve(idem.Succeeded(paid), atPay))
		wantRefusal(stale, "someone recorded one of its steps")

		stale = site.find("p7")
		testenv.Must(t, s.resolve(idem.NotRun()))
		wantRefusal(stale, "its status went from unknown to unfinished")

		send, err := idem.Later(s.Operation, "send", idem.KeyOf(strings.Clone), func(context.Context, string) error { return errTimeout })
		testenv.Must(t, err)
		testenv.Must(t, errors.Join(send(t.Context(), "event-1"), s.Drain(t.Context())))
		stale = site.find("event-1")
		stale.submit("action", "retry").submit().want(http.StatusOK, "The job is now due")
		wantRefusal(stale, "someone had the job run now")
	})
}

func TestConsoleFindsAKeyAsItIsShownAndPagesThroughEveryRecord(t *testing.T) {
	t.Parallel()
	shownAs := map[string]string{"a b": "a b", "a  b": "a  b", "a\u3000b": `a\u3000b`, "👩\u200d💻": `👩\u200d💻`, "\xff": "hex:ff"}
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		op, site := stores.Operation(t, "payments", store, idem.AtLeastOnce), openConsole(t, store)
		pay := func(key string) {
			testenv.Must(t, idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op)))
		}
		for key := range shownAs {
			pay(key)
		}
		for _, shown := range shownAs {
			site.find(shown).want(http.StatusOK, "<h1><bdi>"+shown+"</bdi></h1>")
		}

		for i := range admin.DefaultLimit {
			pay(fmt.Sprint("pay-", i))
		}
		var links []string
		for next := []string{"records"}; len(next) > 0; {
			p := site.get(next[0])
			links, next = append(links, p.all(recordLink)...), p.all(nextLink)
		}
		want := admin.DefaultLimit + len(shownAs)
		if distinct := len(slices.Compact(slices.Sorted(slices.Values(links)))); len(links) != want || distinct != want {
			t.Errorf("the pages list %d records, of which %d are distinct, want %d", len(links), distinct, want)
		}
	})
}

func TestConsoleComparesAResultWithTheFunctionsOthers(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		s.bankErr = nil
		testenv.Must(t, testenv.ErrorOf(s.payOut(t.Context(), payout{"bob", "p8", 900})))

		record := openConsole(t, store).find("p7").want(http.StatusOK, "A recent result", "tr_9")
		for action, refusal := range map[string][]string{
			"succeeded": {`step "pay" instead`, "End the call anyway"}, "step-succeeded": {`unexpected field "Ident"`, "record it anyway"},
		} {
			record.submit("action", action, "result", `{"Ident":"tr_1","Cents":500}`, "confirmed", "yes").
				want(http.StatusUnprocessableEntity, refusal...)
		}
		record.submit("action", "response", "code", "201", "override", "yes").want(http.StatusUnprocessableEntity, "doesn't belong to an HTTP request")
		record.submit("action", "step-succeeded", "result", `{"id":"tr_1","cents":500}`).want(http.StatusOK, "A recent result")
		record.submit("action", "succeeded", "result", `{"ID":"tr_1"}`, "override", "yes", "skip", "yes").
			submit().want(http.StatusOK, "Result recorded", "By an operator")
	})
}

// crashedPage returns the page of a payout whose process was killed at the bank.
func crashedPage(t *testing.T, run saga) page {
	t.Helper()
	s := start(t, stores.Memory(t), run)
	wantError(t, s.call(), errTimeout, "")
	crash(t, s.store, s.record().Stored)
	s.giveUp()
	return openConsole(t, s.store).find("p7").want(http.StatusOK, `<h2 id="input">`)
}

func TestConsoleAsksWhatHappenedToAResumableCallWithoutSteps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		record := crashedPage(t, func(_ context.Context, s *service) (transfer, error) { return transfer{}, s.note("pay") })
		if strings.Contains(record.body, "Continue the call") {
			t.Error("the page offers to continue a function that would start over and pay again")
		}
		record.want(http.StatusOK, "Find out whether the function took effect").
			submit("action", "not-run").want(http.StatusOK, "If it already took effect, the effect happens twice")
	})
}

func TestConsoleOffersToContinueASagaThatCrashedInItsFirstStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		crashedPage(t, func(ctx context.Context, s *service) (transfer, error) { return s.pay(ctx, "pay") }).
			want(http.StatusOK, "<li><bdi>pay</bdi></li>", "If no other step took effect", "Record as not run")
	})
}

func TestConsoleRecordsADeclineAndOnlyThenContinues(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	s := stalled(t, store, reservePayAndBook)
	record := openConsole(t, store).find("p7")
	record.submit("action", "continue").want(http.StatusConflict, "could repeat an effect")
	record.submit("action", "step-failed", "failure", "no", "error", "declined", "fields", `{"Code":1,"code":2}`).
		want(http.StatusUnprocessableEntity, "is repeated")
	record.submit("action", "step-failed", "failure", "no", "error", "declined", "fields", `{"Code":"closed"}`).
		want(http.StatusOK, "No other failure").
		submit().want(http.StatusOK, "Step recorded", "Continue the call")
	if got := s.record().SettledStep.Outcome; got.Type != "declined" || len(got.Texts) != 1 || got.Texts[0].Text != `{"Code":"closed"}` {
		t.Errorf("got %+v, want the error's name and fields", got)
	}
}

func TestConsoleWarnsOfAnExpiredStepAfterOneThatWasSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		s := stalled(t, store, func(ctx context.Context, s *service) (transfer, error) {
			if _, err := s.pay(ctx, "pay"); err != nil {
				return transfer{}, err
			}
			return s.pay(ctx, "pay the fee")
		})
		testenv.Must(t, s.resolve(idem.Succeeded(paid), atPay))
		wantError(t, s.proceed(), errTimeout, "")
		s.giveUp()

		time.Sleep(3 * 24 * time.Hour)
		openConsole(t, store).find("p7").want(http.StatusOK, "record expires", "whether the next step took effect")
	})
}

func TestConsoleSettlesAStepWhoseNameWasCutFromALongKey(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	s, long := start(t, store, reservePayAndBook), payout{"ann", strings.Repeat("7", 235), 500}
	wantError(t, testenv.ErrorOf(s.payOut(t.Context(), long)), errTimeout, "")

	record := openConsole(t, store).find(long.key()).want(http.StatusOK, `<input name="step"`)
	record.submit("action", "step-succeeded", "step", "pay", "result", `{"ID":"tr_1","Cents":500}`, "override", "yes").
		submit().want(http.StatusOK, "Step recorded")
	testenv.Must(t, testenv.ErrorOf(s.payOut(t.Context(), long)))
	s.wantEffects("reserve", "pay", "book tr_1")
}

func TestConsoleWithoutResultsNeverQuotesAnotherCustomersMapKeys(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := stores.Operation(t, "payroll", store, idem.AtMostOnce)
	for key, err := range map[string]error{"june": nil, "july": errTimeout} {
		_, _ = idem.Execute(t.Context(), key, func(context.Context) (map[string]int, error) {
			return map[string]int{"bob@example.com": 900}, err
		}, idem.On(op))
	}
	pages, err := console.New(store, console.WithActions(func(*http.Request) (string, error) { return "bo", nil }))
	testenv.Must(t, err)

	refusal := page{t: t, console: pages}.find("july").submit("action", "succeeded", "result", "{}")
	if refusal.want(http.StatusUnprocessableEntity, "unlike the recent ones", "record it anyway"); strings.Contains(refusal.body, "bob@") {
		t.Error("the refusal reveals a part of another call's result")
	}
}
