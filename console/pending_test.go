package console_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const unfinishedPage = "unfinished?operation=payments&function=charge"

// outage holds payments that finished one step, and wait for their provider.
type outage struct {
	op    *idem.Operation
	store driver.Driver
	pay   func(context.Context, string) (bool, error)
	err   error // the provider's
}

// newOutage must run in a synctest bubble.
func newOutage(t *testing.T, payments int) *outage {
	t.Helper()
	o := &outage{store: stores.Memory(t), err: errors.New("<b>503</b>")}
	o.op = stores.Operation(t, "payments", o.store, idem.AtLeastOnce)
	var err error
	o.pay, err = idem.Wrap(o.op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (bool, error) {
		_, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })
		return true, errors.Join(err, o.err)
	}, idem.UntilDone())
	testenv.Must(t, err)
	for i := range payments {
		_, _ = o.pay(t.Context(), "order-"+strconv.Itoa(i))
	}
	time.Sleep(time.Minute)
	testenv.Must(t, o.op.ResumeOnce(t.Context()))
	return o
}

func TestErrorsOfUnfinishedCallsAreTextAndNeedWithResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutage(t, 2)
		for _, link := range []string{"", unfinishedPage} {
			if p := openInProcess(t, o.store, console.WithResults()).get(link); !p.says("<b>503</b>") || strings.Contains(p.body, "<b>") {
				t.Errorf("want the error as text, but got %s", p.body)
			}
			openInProcess(t, o.store).get(link).want(t, map[string]bool{"<b>503": false, "Run them now": false})
		}
	})
}

func TestOverviewLinksToTheOtherRecordsOfEachStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openInProcess(t, newOutage(t, 23).store)
		s.get("").want(t, map[string]bool{`status=unfinished&all=yes">List them<`: true, "No record is unknown or stuck.": true, "<table": false})
		time.Sleep(23*time.Hour + time.Minute)
		s.get("").want(t, map[string]bool{`status=unknown&all=yes">3 more unknown<`: true, `"records?all=yes"`: false})
	})
}

func TestManyErrorsAreAllCountedAndCanBeChosenTogetherFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		op := stores.Operation(t, "payments", store, idem.AtLeastOnce)
		fail := func(_ context.Context, key string) error { return errors.New("request R" + key) }
		pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) (bool, error) {
			return false, fail(ctx, key)
		}, idem.UntilDone())
		testenv.Must(t, err)
		enqueue, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) error {
			return idem.Permanent(fail(ctx, key))
		})
		testenv.Must(t, err)
		for i := range 5 {
			_, _ = pay(t.Context(), strconv.Itoa(i))
			testenv.Must(t, enqueue(t.Context(), strconv.Itoa(i)))
		}
		time.Sleep(time.Minute)
		testenv.Must(t, op.ResumeOnce(t.Context()))

		s := openInProcess(t, store, console.WithResults())
		s.get("").want(t, map[string]bool{"2 with other errors": true})
		for _, link := range []string{unfinishedPage, "dead-letters?operation=payments&function=announce"} {
			if _, choices, _ := strings.Cut(s.get(link).body, `name="error" `); !strings.HasPrefix(choices, `value="any"`) {
				t.Errorf("%s: want the choice of all errors first, but got %s", link, choices)
			}
		}
	})
}

func TestPagesSayWhenNoProcessPicksUpACall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutage(t, 2)
		s := openInProcess(t, o.store, console.WithActions(ann))
		s.get("").want(t, map[string]bool{"overdue": false})
		s.get(unfinishedPage).want(t, map[string]bool{"overdue": false})

		time.Sleep(time.Hour)
		s.get("").want(t, map[string]bool{"The oldest is overdue.": true})
		record := pageOf(t, s, "order-0")
		s.post("change?"+record.url.RawQuery, record.form("action", "retry", "why", "ticket 7")).want(t, map[string]bool{"This call is overdue": true})
		calls := s.get(unfinishedPage)
		calls.want(t, map[string]bool{"2 overdue calls": true})
		done := s.post(unfinishedPage, calls.form("error", "any", "why", "ticket 7"))
		done.want(t, map[string]bool{"Calls now due: 2.": true, "2 overdue calls": true, "run when Resume picks": false})

		testenv.Must(t, o.op.ResumeOnce(t.Context()))
		s.get("unfinished?"+done.url.RawQuery).want(t, map[string]bool{"overdue call": false})
	})
}

func TestRetriedCallsAreDueRatherThanSkippedAndASecondRetryIsLoggedAsNoChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		logger := console.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))
		s := openInProcess(t, newOutage(t, 2).store, console.WithActions(ann), logger)
		first, second := s.get(unfinishedPage).form("error", "any", "why", "ticket 7"), s.get(unfinishedPage).form("error", "any", "why", "ticket 8")
		s.post(unfinishedPage, first).want(t, map[string]bool{"2 already due with": true, "skipped": false, "Skipped": false})

		log.Reset()
		s.post(unfinishedPage, second).want(t, map[string]bool{"Nothing was changed.": true})
		if !strings.Contains(log.String(), "request changed nothing") {
			t.Errorf("got the log %q, want it to say that nothing changed", &log)
		}
	})
}

func TestBulkRunLeavesOutCallsThatTheUserDidNotSee(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutage(t, 2)
		s := openInProcess(t, o.store, console.WithActions(ann))
		form := s.get(unfinishedPage).form("error", "any", "why", "ticket 7")
		_, _ = o.pay(t.Context(), "later")
		if refused := openInProcess(t, o.store).post(unfinishedPage, form); refused.status != http.StatusForbidden {
			t.Errorf("a console without actions responds with %d", refused.status)
		}
		s.post(unfinishedPage, form).want(t, map[string]bool{"Calls now due: 2.": true})
	})
}

func TestReloadAfterARunThatTheUserAskedForIsNoAlert(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutage(t, 1)
		s := openInProcess(t, o.store, console.WithActions(ann))
		record := pageOf(t, s, "order-0")
		record.want(t, map[string]bool{"Run it now": true, "Continue the call": false})
		change := "change?" + record.url.RawQuery
		done := s.post(change, s.post(change, record.form("action", "retry", "why", "ticket 7")).form())
		address := "record?" + done.url.RawQuery + "&seen=1+unfinished+0" // as console.js rewrites it

		o.err = nil
		testenv.Must(t, o.op.ResumeOnce(t.Context()))
		s.get(address).want(t, map[string]bool{">succeeded<": true, `role="alert"`: false})
		s.get(strings.Replace(address, "done=", "other=", 1)).want(t, map[string]bool{`role="alert"`: true})
	})
}

func TestOwnerOfAHeldPaymentIsOnlyItsProcess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := newOutage(t, 1)
		time.Sleep(23*time.Hour + time.Minute)
		_, _ = o.pay(t.Context(), "order-0")
		pageOf(t, openInProcess(t, o.store), "order-0").want(t, map[string]bool{">unknown<": true, "WithRerunWindow": false, "may have forgotten": true})
	})
}

func TestKeyIsNotComputedForAMistypedPurpose(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "pay-1")
	s := open(t, d)
	record := "record?" + pageOf(t, s, "pay-1").url.RawQuery + "&purpose="
	for purpose, want := range map[string]bool{"charge": true, "": false, "charge+": false, "%09charge": false} {
		s.get(record+purpose).want(t, map[string]bool{"StepKey: <code>": want, "wrong purpose": !want})
	}
}

func TestSearchFormSurvivesAMistakeAndForgivesASpace(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "pay-1")
	s := open(t, d)
	s.get("records?operation=payments+&since=2d").want(t, map[string]bool{"pay-1": true})
	s.get("records?key=pay-9").want(t, map[string]bool{"over 255 bytes": true})

	refused := s.get("records?operation=payments&since=Tuesday")
	refused.want(t, map[string]bool{"Invalid time": true, `value="Tuesday"`: true, `value="payments"`: true, "No matching": false})
	if refused.status != http.StatusBadRequest {
		t.Errorf("got the status %d, want 400", refused.status)
	}
}
