package console_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/payouts"
)

const (
	payoutQuery = "?scope=7:payouts,4:send,&key=po-1"
	payoutPage  = "record" + payoutQuery
	payoutForm  = "change" + payoutQuery
)

func TestWaitingPayoutsAreExplainedWithoutResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		service := payouts.Start(t, store, 10*time.Minute, payouts.Bank{IsDown: true})
		service.Pay(5)
		service.ResumeAfter(time.Minute)

		s := openInProcess(t, store, console.WithActions(ann))
		const reason = `"pay" waits until a search for its request can be trusted`
		s.get("").want(t, map[string]bool{"5 waiting.": true, reason: true, "14 minutes from now": true, "503": false, "Unfinished calls": false})
		s.get("records?status=waiting").want(t, map[string]bool{"po-5": true, "14 minutes from now": true})
		s.get(payoutPage).want(t, map[string]bool{
			reason: true, "sent at 2000-01-01 00:00:00 UTC, and idem asks the provider at 2000-01-01 00:15:00 UTC": true,
			service.Seen().Reference: false, "503": false, "job": false,
		})
		s.post(payoutForm, s.get(payoutPage).form("action", "retry", "why", "ticket 7")).want(t, map[string]bool{"can't be trusted before 2000-01-01 00:15:00": true})
		for purpose, isWrong := range map[string]bool{"payout": true, "provider": false} {
			s.get(payoutPage+"&in-step=pay&purpose="+purpose).want(t, map[string]bool{"another key was sent": isWrong, "StepKey: <code>": !isWrong})
		}
		openInProcess(t, store, console.WithResults()).get("").want(t, map[string]bool{"5 with <bdi>“POST /transfers/… for …: 503": true})
	})
}

// unknownPayouts returns a console for payouts that were made, and whose search has been down for 22 minutes.
func unknownPayouts(t *testing.T, n int) (site, *payouts.Service) {
	t.Helper()
	store := stores.Memory(t)
	service := payouts.Start(t, store, time.Second, payouts.Bank{LosesReplies: true, SearchIsDown: true}, idem.WithRerunWindow(30*time.Second))
	service.Pay(n)
	service.ResumeAfter(21 * time.Minute)
	time.Sleep(time.Minute)
	return openInProcess(t, store, console.WithActions(ann), console.WithResults()), service
}

func TestUserHasIdemAskAboutOneUnknownPayoutAndThenTheRest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, service := unknownPayouts(t, 12)
		s.get("").want(t, map[string]bool{"12 may still settle themselves": true, "may settle itself": true, "search is down": true, "To settle this many": false})
		shown := s.get(payoutPage)
		shown.want(t, map[string]bool{"began 22 minutes ago, still unknown": true, "<dt>Ended": false, "still searches before it sends": true})

		service.Set(payouts.Bank{})
		s.post(payoutForm, s.post(payoutForm, shown.form("action", "retry", "why", "it's back")).form()).want(t, map[string]bool{"now due": true})
		if service.ResumeAfter(0); len(service.Seen().Saved) != 1 {
			t.Fatalf("got %+v, want one saved payout", service.Seen())
		}
		all := s.get("").linkTo(t, "unfinished?")
		s.post(all, s.get(all).form("error", "any", "why", "it's back")).want(t, map[string]bool{"Calls now due: 11.": true})
		if service.ResumeAfter(0); len(service.Seen().Saved) != 12 || service.Seen().Requests != 12 {
			t.Errorf("got %+v, want 12 requests and saved payouts", service.Seen())
		}
	})
}

func recordStep(s site, shown page, checked string) page {
	return s.post(payoutForm, shown.form("action", "step-succeeded", "result", `"tr_7"`, "override", "yes", "why", "ticket 7", "checked", checked))
}

func TestRecordedStepSaysWhenItsCallContinuesByItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, service := unknownPayouts(t, 1)
		const promise = "in its next run, at 2000-01-01 00:31:00 UTC"
		shown := s.get(payoutPage)
		confirmation := recordStep(s, shown, shown.form().Get("fence"))
		confirmation.want(t, map[string]bool{promise: true})
		s.post(payoutForm, confirmation.form()).want(t, map[string]bool{promise: true, "stays stopped": false, "still asking": false})

		if service.ResumeAfter(9*time.Minute - time.Second); len(service.Seen().Saved) > 0 {
			t.Error("the call continued early")
		}
		if service.ResumeAfter(time.Second); !slices.Equal(service.Seen().Saved, []string{"tr_7"}) {
			t.Errorf("got %+v, want the call to continue on time", service.Seen())
		}
	})
}

func TestFenceIsEnteredOnlyOnceForAPayment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, service := unknownPayouts(t, 1)
		shown := s.get(payoutPage)
		if p := s.post(payoutForm, shown.form("action", "continue", "why", "ticket 7")); p.status != http.StatusConflict {
			t.Errorf("got %d, want the call not to continue before its step is recorded", p.status)
		}
		recorded := s.post(payoutForm, recordStep(s, shown, shown.form().Get("fence")).form())
		s.post(payoutForm, s.post(payoutForm, recorded.form("action", "continue", "why", "ticket 7")).form())
		if service.ResumeAfter(0); len(service.Seen().Saved) != 1 {
			t.Errorf("got %+v, want the call to continue", service.Seen())
		}
	})
}

func TestStaleFormKeepsItsReceiptButNotItsDecision(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		service := payouts.Start(t, store, time.Second, payouts.Bank{IsDown: true})
		service.Pay(1)
		s := openInProcess(t, store, console.WithActions(ann))
		shown := s.get(payoutPage)
		service.ResumeAfter(time.Hour) // it sends again

		p := recordStep(s, shown, shown.form().Get("fence"))
		p.want(t, map[string]bool{"Nothing was changed": true, `value="step-succeeded" required checked`: false, `name="checked" value=""`: true})
		if stepForm, _, _ := strings.Cut(p.body, "Record the step</button>"); !strings.Contains(stepForm, "tr_7") || strings.Count(p.body, "tr_7") != 1 {
			t.Errorf("got %s, want the receipt only in the step's form", p.body)
		}
	})
}

func TestStepCanBeRecordedAlthoughTheSearchForOthersTimesOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		payouts.Start(t, store, time.Second, payouts.Bank{IsDown: true}).Pay(1)
		openInProcess(t, slowList{store}, console.WithActions(ann)).get(payoutPage).want(t, map[string]bool{"Record the step": true, "look for others": true})
	})
}

// slowList is a store that never finishes listing its records.
type slowList struct{ driver.Driver }

func (s slowList) Unwrap() driver.Driver { return s.Driver }

func (slowList) List(ctx context.Context, _ driver.ListParams) (driver.ListResult, error) {
	<-ctx.Done()
	return driver.ListResult{}, ctx.Err()
}

func TestHeldBackCallOffersNotRunWithinItsWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		service := payouts.Start(t, store, time.Second, payouts.Bank{IsDown: true})
		service.Pay(1)
		service.Set(payouts.Bank{Step: "pay backup"})
		service.ResumeAfter(time.Hour)

		s := openInProcess(t, store, console.WithActions(ann))
		shown := s.get(payoutPage)
		shown.want(t, map[string]bool{`"pay backup" can't begin`: true, `left step "pay" open`: true, "idem.Independent": true, "Record as not run": true})
		s.post(payoutForm, s.post(payoutForm, shown.form("action", "not-run", "why", "ticket 7", "checked", shown.form().Get("fence"))).form())
		if service.ResumeAfter(0); len(service.Seen().Saved) != 1 {
			t.Errorf("got %+v, want the backup to pay", service.Seen())
		}
	})
}
