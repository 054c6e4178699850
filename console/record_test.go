package console_test

import (
	"context"
	"errors"
	"html"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// timingOutAfter returns a function that finishes the steps, and then times out in one named "pay".
func timingOutAfter(steps ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, name := range steps {
			if _, err := idem.Step(ctx, name, func(context.Context) (bool, error) { return true, nil }); err != nil {
				return err
			}
		}
		return testenv.ErrorOf(idem.Step(ctx, "pay", func(context.Context) (bool, error) { return false, context.DeadlineExceeded }))
	}
}

var ownAddress = regexp.MustCompile(`data-address="([^"]+)"`)

// address returns what the browser opens when the user reloads the page or comes back to it.
func (p page) address() string { return html.UnescapeString(ownAddress.FindStringSubmatch(p.body)[1]) }

func TestRecordThatDidNotChangeIsShownAgainAsItWas(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	s := open(t, d)

	want := map[string]bool{"StepKey: <code>": true, `value="payout"`: true, `role="alert"`: false, "Settle it within": false}
	first := s.get(lostRecord + "&purpose=payout")
	first.want(t, want)
	s.get(first.address()).want(t, want)
}

func TestCallWithoutFinishedStepsIsSearchedForOthersOnRequestUntilItEnds(t *testing.T) {
	t.Parallel()
	const offer = "What happened to the step?"
	op, d := payments(t)
	_ = idem.Do(t.Context(), "lost", timingOutAfter(), idem.On(op))
	s := open(t, d, console.WithActions(ann))

	first := s.get(lostRecord)
	first.want(t, map[string]bool{offer: false})
	search := first.linkTo(t, "steps=yes")
	s.get(search).want(t, map[string]bool{offer: true})

	testenv.Must(t, op.Resolve(t.Context(), "lost", idem.Failed(errors.New("declined"))))
	s.get(search).want(t, map[string]bool{offer: false, "Correct this outcome": true})
}

type unlistable struct{ driver.Driver }

func (u unlistable) Unwrap() driver.Driver { return u.Driver }

func (unlistable) List(context.Context, driver.ListParams) (driver.ListResult, error) {
	return driver.ListResult{}, errors.New("connection cut")
}

func TestStepKeyIsNotShownIfTheStepsCannotBeChecked(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "lost")
	p := open(t, unlistable{d}, console.WithLogger(slog.New(slog.DiscardHandler))).get(lostRecord + "&purpose=payout")
	if p.status != http.StatusServiceUnavailable || p.says("StepKey:") {
		t.Errorf("got %d and %s, want the store's failure", p.status, p.body)
	}
}

func TestRefusedFormOffersOnlyTheOverrideThatHelpsAndKeepsThoseThatWereChosen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := stores.Memory(t)
		op := stores.Operation(t, "payments", d, idem.AtLeastOnce)
		payOut, err := idem.Wrap(op, "pay out", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
			return 0, timingOutAfter("reserve")(ctx)
		}, idem.Resumable())
		testenv.Must(t, err)
		_, _ = payOut(t.Context(), "lost")
		s := openInProcess(t, d, console.WithActions(ann))
		record := pageOf(t, s, "lost")
		submit := func(fields ...string) page {
			return s.post("change?"+record.url.RawQuery, record.form(append(fields, "action", "succeeded", "result", "5")...))
		}

		submit("why", "ticket 7").want(t, map[string]bool{`name="skip" value="yes">`: true, `name="override"`: false})
		submit("skip", "yes", "override", "yes").want(t, map[string]bool{
			"Enter a reason": true, `name="skip" value="yes" checked`: true, `name="override" value="yes" checked`: true,
		})
	})
}

func TestUserIsToldThatOnlyItsClientCanContinueACallWithoutAnInput(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	_ = idem.Do(t.Context(), "lost", timingOutAfter("reserve"), idem.On(op))
	s := open(t, d, console.WithActions(ann))

	confirmation := s.post(lostChange, s.get(lostRecord).form("action", "not-run", "why", "ticket 7"))
	s.post(lostChange, confirmation.form()).want(t, map[string]bool{"Ask its client to retry": true, "when Resume picks it up": false})
}

func TestConfirmationShowsAnotherResultOnlyIfResultsAreShown(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	pay(t, op, "paid", nil)
	lose(t, op, "lost")

	for isShown, s := range map[bool]site{
		false: open(t, d, console.WithActions(ann)), true: open(t, d, console.WithActions(ann), console.WithResults()),
	} {
		p := s.post(lostChange, s.get(lostRecord).form("action", "succeeded", "result", `"receipt 7"`, "why", "ticket 7"))
		p.want(t, map[string]bool{"Confirm this change": true, "receipt of paid": isShown, "note bad": false})
	}
}

func TestRecordedResultHasTheTypesOfTheFunctionsOthers(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	call := func(key string, err error) (map[string]any, error) {
		return idem.Execute(t.Context(), key, func(context.Context) (map[string]any, error) { return map[string]any{"cents": 1}, err }, idem.On(op))
	}
	_, _ = call("paid", nil)
	_, _ = call("lost", context.DeadlineExceeded)
	s := open(t, d, console.WithActions(ann))

	s.post(lostChange, s.post(lostChange, s.get(lostRecord).form("action", "succeeded", "result", `{"cents":500}`, "why", "ticket 7")).form())
	if got, err := call("lost", nil); err != nil || got["cents"] != 500 {
		t.Errorf("got the %T %v and %v, want the int 500", got["cents"], got, err)
	}
}
