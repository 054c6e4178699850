package console_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOverviewCountsWaitingCallsWithoutListingThemAsStuck(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	op := stores.Operation(t, "events", d, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	for _, id := range []string{"event-1", "event-2"} {
		testenv.Must(t, publish(t.Context(), id))
	}
	testenv.Must(t, op.Drain(t.Context()))

	p := open(t, d).get("")
	if !p.says("without an outcome: 2.") || !p.says("The oldest was stored") || p.says(">event-1<") {
		t.Errorf("want the number of waiting calls and none of their keys, but got %s", p.body)
	}
	if p = open(t, d).get("records?status=waiting"); !p.says("event-1") || !p.says("event-2") {
		t.Errorf("the list of waiting calls is %s", p.body)
	}
}

// unsent returns a store with two waiting calls and a dead letter, and a function that runs what is
// due and counts that.
func unsent(t *testing.T) (d driver.Driver, resume func() int64) {
	t.Helper()
	d = stores.Memory(t)
	op := stores.Operation(t, "events", d, idem.AtLeastOnce, idem.WithLeaseTTL(time.Hour))
	var sent atomic.Int64
	publish, err := idem.Later(op, "publish", idem.KeyOf(func(in [2]string) string { return in[0] }), func(ctx context.Context, in [2]string) error {
		switch run, _ := idem.FromContext(ctx); {
		case run.Number() > 1:
			sent.Add(1)
			return nil
		case in[0] == "dead":
			return idem.Permanent(errors.New("<b>refused</b>"))
		}
		return errors.New("<b>down</b>")
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	for _, id := range []string{"first", "second", "dead"} {
		testenv.Must(t, errors.Join(publish(t.Context(), [2]string{id, "<i>kettle</i>"}), op.Drain(t.Context())))
	}
	return d, func() int64 {
		testenv.Must(t, op.ResumeOnce(t.Context()))
		return sent.Swap(0)
	}
}

// pageOf returns the page of the record of a key.
func pageOf(t *testing.T, s site, key string) page {
	t.Helper()
	return s.get(s.get("records?key="+key).linkTo(t, "record?"))
}

func TestErrorAndInputAreTextAndNeedWithResults(t *testing.T) {
	t.Parallel()
	d, _ := unsent(t)
	p := pageOf(t, open(t, d, console.WithResults()), "first")
	if !p.says("<b>down</b>") || !p.says("<i>kettle</i>") || strings.Contains(p.body, "<b>") || strings.Contains(p.body, "<i>") {
		t.Errorf("want the error and the input as text, but got %s", p.body)
	}
	for _, key := range []string{"first", "dead"} {
		if p = pageOf(t, open(t, d, console.WithActions(ann)), key); p.says("<b>") || p.says("kettle") || p.says("Next attempt") != (key == "first") {
			t.Errorf("want neither the error nor the input, but got %s", p.body)
		}
	}
}

func TestButtonRunsACallAllCallsOrADeadLetter(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key, action, confirms, done string
		sent                        int64
	}{
		{"first", "retry", "runs this job now", "is now due", 1},
		{"dead", "retry", "runs this job now", "is now due", 1},
		{"first", "retry-all", "runs all of this handler's waiting jobs", "Jobs now due: 2", 2},
		{"first", "failed", "an unsent event is lost", "Failure recorded", 0},
		{"first", "forget", "an unsent event is lost", "will never run", 0},
	} {
		d, resume := unsent(t)
		s := open(t, d, console.WithActions(ann))
		p := pageOf(t, s, c.key)
		link := "change?" + p.url.RawQuery
		form := p.form("action", c.action, "why", "the broker is back", "failure", "given up")
		if refused := open(t, d).post(link, form); refused.status != http.StatusForbidden {
			t.Errorf("%+v: a console without actions answers with %d", c, refused.status)
		}

		if p = s.post(link, form); !p.says(c.confirms) || resume() != 0 {
			t.Errorf("%+v: want a confirmation and no change, but got %s", c, p.body)
		}
		if p = s.post(link, p.form()); !p.says(c.done) || resume() != c.sent {
			t.Errorf("%+v: got %s", c, p.body)
		}
	}
}
