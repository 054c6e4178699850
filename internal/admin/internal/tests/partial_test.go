package tests_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/protocol/steprecord"
	"github.com/idem-go/idem/internal/testenv"
)

// inPagesOfTwo returns a store whose first page has only the keys "first" and "stuck".
func inPagesOfTwo(t *testing.T, abilities traits.Holder) *staged {
	t.Helper()
	first := unknownAt(keyIn("payments", "first"))
	return &staged{Holder: abilities, pageSize: 2, fullStore: holding(t,
		first,
		driver.Record{Key: keyIn("payments", "stuck"), State: driver.StateClaimed},
		succeededWith(t, keyIn("payments", "paid"), "bool", true),
		unknownAt(keyIn("payments", "later")),
		unknownAt(keyIn("refunds", "refund")),
		unknownAt(steprecord.KeyOf(&first, "pay")),
		driver.Record{Key: keyOfEvent("dead"), State: driver.StateCompleted, Outcome: outcome.FailureFromOperator("no topic")},
	)}
}

func TestListAddsTheUrgentRecordsBeyondItsScanOnRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		asked admin.ListParams
		want  []string
	}{
		{admin.ListParams{}, []string{"first", "stuck"}},
		{admin.ListParams{SearchesRest: true}, []string{"refund", "first", "later", "stuck", "dead"}},
		{admin.ListParams{SearchesRest: true, Operation: "payments"}, []string{"first", "later", "stuck"}},
		{admin.ListParams{SearchesRest: true, Key: "later"}, []string{"later"}},
		{admin.ListParams{SearchesRest: true, Status: admin.Failed}, []string{"dead"}},
	} {
		c.asked.Scan = 1
		page := listed(t, inPagesOfTwo(t, serverFilters), c.asked)
		if got := keysOf(page.Records); !slices.Equal(got, c.want) || page.Found != len(c.want) || (page.Next == "") != c.asked.SearchesRest {
			t.Errorf("%+v: got %q of %d and the cursor %q, want %q", c.asked, got, page.Found, page.Next, c.want)
		}
	}

	if page := listed(t, inPagesOfTwo(t, serverFilters), admin.ListParams{SearchesRest: true, Scan: admin.ScanAll}); page.Found != 6 {
		t.Errorf("found %d records in the whole store, want 6", page.Found)
	}
}

func TestScanCountsOnlyTheRecordsThatTheServerReturnsIfItFiltersThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		abilities traits.Holder
		status    admin.Status
		isPartial bool
	}{{serverFilters, admin.Stuck, false}, {serverFilters, "", true}, {traits.Holder{}, admin.Stuck, true}} {
		if page := listed(t, inPagesOfTwo(t, c.abilities), admin.ListParams{Status: c.status, Scan: 100}); page.Partial != c.isPartial {
			t.Errorf("%+v: read %d records, with more to read: %t", c, page.Scanned, page.Partial)
		}
	}
}

// countsIn describes the overview's counts, and marks those that may be too low with a plus sign.
func countsIn(o *admin.Overview) string {
	plus := map[bool]string{true: "+"}
	return fmt.Sprintf("%d%s unknown, %d%s dead, in %v",
		o.Unknown, plus[o.UnknownPartial], o.DeadLetters["events"], plus[o.DeadLettersPartial], slices.Sorted(maps.Keys(o.Counts)))
}

func TestOverviewSaysWhichCountsCoverTheWholeStore(t *testing.T) {
	t.Parallel()
	const whole = "3 unknown, 1 dead, in [events payments refunds]"
	for _, c := range []struct {
		abilities traits.Traits
		size      int
		want      string
	}{
		{traits.Traits{}, admin.ScanAll, whole},
		{traits.Traits{}, 1, "1+ unknown, 0+ dead, in [payments]"},
		{traits.Traits{FiltersLists: true}, 1, "3 unknown, 0+ dead, in [payments refunds]"},
		{traits.Traits{IndexesUnknown: true, FiltersFailedJobs: true}, 1, whole},
	} {
		o, err := admin.New(inPagesOfTwo(t, traits.NewHolder(c.abilities)), ignore).Overview(t.Context(), c.size)
		if got := countsIn(&o); err != nil || got != c.want {
			t.Errorf("got %q and %v, want %q", got, err, c.want)
		}
	}
}

func TestSlowSearchMakesTheOverviewPartialInsteadOfFailingIt(t *testing.T) {
	t.Parallel()
	for heedsDeadline, want := range map[bool]string{
		true: "1+ unknown, 0+ dead, in [payments]", false: "3 unknown, 1 dead, in [events payments refunds]",
	} {
		synctest.Test(t, func(t *testing.T) {
			d := inPagesOfTwo(t, serverFilters)
			d.before = func(ctx context.Context, _ any) error {
				time.Sleep(time.Minute)
				if heedsDeadline {
					return ctx.Err()
				}
				return nil
			}
			o, err := admin.New(d, ignore).Overview(t.Context(), 1)
			if got := countsIn(&o); err != nil || got != want {
				t.Errorf("got %q and %v, want %q", got, err, want)
			}
		})
	}
}

func TestOverviewCountsEachHandlersWaitingAndRunningJobsAndDeadLetters(t *testing.T) {
	t.Parallel()
	job := func(function, key string) driver.Key { return keyIn("events", key, function, "idem.Later") }
	o, err := admin.New(holding(t,
		driver.Record{Key: job("publish", "waiting"), State: driver.StateReleased, Unfinished: true},
		driver.Record{Key: job("publish", "running"), State: driver.StateClaimed, LeaseLeft: time.Second},
		driver.Record{Key: job("publish", "dead"), State: driver.StateCompleted, LifeLeft: time.Hour, Outcome: outcome.FailureFromOperator("no topic")},
		succeededWith(t, job("email", "sent"), "struct{}", nil),
		driver.Record{Key: keyIn("events", "call"), State: driver.StateClaimed, LeaseLeft: time.Second},
		driver.Record{Key: keyIn("events", "failed call"), State: driver.StateCompleted, Outcome: outcome.FailureFromOperator("declined")},
	), ignore).Overview(t.Context(), admin.ScanAll)
	testenv.Must(t, err)

	got := make([]string, len(o.Functions))
	for i, f := range o.Functions {
		got[i] = fmt.Sprintf("%s: %d waiting, %d dead for %v", f.Name, f.Calls, f.DeadLetters, f.FirstExpiry)
	}
	if want := []string{"publish: 2 waiting, 1 dead for 1h0m0s"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStepsUseUpNoPartOfAScan(t *testing.T) {
	t.Parallel()
	paid := succeededWith(t, keyIn("payments", "paid"), "bool", true)
	records := make([]driver.Record, 2000, 2001)
	for i := range records {
		records[i] = succeededWith(t, steprecord.KeyOf(&paid, fmt.Sprint("step ", i)), "bool", true)
	}
	d := holding(t, append(records, paid)...)

	if page := listed(t, d, admin.ListParams{Scan: 1}); page.Found != 1 || page.Scanned != 1 || page.Partial {
		t.Errorf("found %d of %d records, with more to read: %t; want the only one", page.Found, page.Scanned, page.Partial)
	}
	if o, err := admin.New(d, ignore).Overview(t.Context(), 1); err != nil || o.Scanned != 1 || o.Partial {
		t.Errorf("got %+v and %v, want the only record", o, err)
	}
}

func TestBacklogHidesNoUnknownOutcomeAndIsCountedOnce(t *testing.T) {
	t.Parallel()
	const jobs = admin.DefaultScan + 1
	records := make([]driver.Record, jobs, jobs+1)
	for i := range records {
		records[i] = driver.Record{Key: keyOfEvent(fmt.Sprint("event ", i)), State: driver.StateReleased, Unfinished: true}
	}
	abilities := traits.NewHolder(traits.Traits{FiltersLists: true, FiltersUnfinished: true})
	d := &staged{Holder: abilities, fullStore: holding(t, append(records, unknownAt(keyIn("payments", "lost")))...)}

	o, err := admin.New(d, ignore).Overview(t.Context(), 1)
	want := admin.Gaps{OpenPartial: true, DeadLettersPartial: true}
	if err != nil || o.Backlog.Calls != jobs || o.Unknown != 1 || o.Gaps != want {
		t.Errorf("got %d jobs, %d unknown, %+v, and %v, want %d, 1, and %+v", o.Backlog.Calls, o.Unknown, o.Gaps, err, jobs, want)
	}
	if page := listed(t, d, admin.ListParams{Scan: 1, SearchesRest: true}); page.Backlog.Calls != jobs || page.PendingPartial {
		t.Errorf("the list has %d jobs, as a lower bound: %t; want exactly %d", page.Backlog.Calls, page.PendingPartial, jobs)
	}
}
