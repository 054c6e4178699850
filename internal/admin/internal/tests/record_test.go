package tests_test

import (
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/format/callstate"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/testenv"
)

var noon = time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)

func TestRecordBeganWithItsFirstRun(t *testing.T) {
	t.Parallel()
	call, job, earlier := keyIn("payments", "k"), keyOfEvent("k"), noon.Add(-time.Hour)
	for name, c := range map[string]struct {
		record   driver.Record
		began    time.Time
		ranAgain bool
	}{
		"call after a claim that ran nothing": {driver.Record{Key: call, Attempt: 1, Generation: earlier.UnixMicro()}, earlier, false},
		"call's second run":                   {driver.Record{Key: call, Attempt: 2, Generation: earlier.UnixMicro()}, earlier, true},
		"job that was stored earlier":         {driver.Record{Key: job, Attempt: 1, Generation: earlier.UnixMicro()}, noon, false},
		"job's second run":                    {driver.Record{Key: job, Attempt: 2, Generation: earlier.UnixMicro()}, earlier, true},
		"generation ahead of the clock":       {driver.Record{Key: call, Attempt: 2, Generation: noon.UnixMicro() + 1}, noon, false},
		"no generation":                       {driver.Record{Key: call, Attempt: 2}, noon, false},
	} {
		c.record.State, c.record.ClaimedAt = driver.StateReleased, noon
		if r := showKey(t, admin.New(holding(t, c.record), ignore), c.record.Key); !r.Began.Equal(c.began) || r.RanAgain() != c.ranAgain {
			t.Errorf("%s: got %v and a later run: %t, want %v and %t", name, r.Began, r.RanAgain(), c.began, c.ranAgain)
		}
	}
}

func TestExplanationSaysWhatIsKnownAboutTheLastRun(t *testing.T) {
	t.Parallel()
	hold := callstate.Owner{Role: callstate.WindowHold, Description: "host", FirstRun: noon}.String()
	for _, c := range []struct {
		record driver.Record
		want   string
	}{
		{driver.Record{State: driver.StateUncertain, Guarantee: driver.AtMostOnce}, "callers receive an error"},
		{driver.Record{State: driver.StateUncertain, Guarantee: driver.AtMostOnce, Owner: hold}, "provider may have forgotten"},
		{driver.Record{State: driver.StateReleased, Guarantee: driver.AtLeastOnce, UnknownSince: noon}, "provider may have forgotten"},
		{driver.Record{State: driver.StateReleased, Guarantee: driver.AtLeastOnce}, "may have taken effect"},
		{driver.Record{State: driver.StateReleased, Guarantee: driver.AtMostOnce}, "had no effect"},
		{driver.Record{State: driver.StateReleased, Guarantee: driver.AtMostOnce, Owner: hold}, "had no effect"},
	} {
		c.record.Key, c.record.LifeLeft = keyIn("payments", "k"), time.Hour
		r := show(t, admin.New(holding(t, c.record), ignore), "k")
		if got := r.Advise().Meaning; !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.record, got, c.want)
		}
		if want := c.record.Matches(driver.StateUncertain); r.ExpiresUnsettled() != want {
			t.Errorf("%+v: want a warning that it expires unsettled: %t", c.record, want)
		}
	}
}

func TestListShowsTheStatusOfAnOperatorsLongResult(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("A", 2000)
	for want, stored := range map[admin.Status][]byte{
		admin.Succeeded: outcome.TypedFromOperator([]byte("1"), []byte(long)),
		admin.Failed:    outcome.FromOperator([]byte(`{"Status":402,"Header":{},"Body":"` + long + `","Omitted":false}`)),
		admin.Completed: envelope.Close(envelope.AppendHeader(nil, envelope.Value, "msgpack", "a program's result", long)),
	} {
		d := holding(t, driver.Record{Key: keyIn("payments", "k", "POST /payments"), State: driver.StateCompleted, Outcome: stored})
		page, err := admin.New(&staged{fullStore: d}, ignore).List(t.Context(), admin.ListParams{})
		testenv.Must(t, err)
		if got := page.Records[0].Status; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestInputThatLacksAFieldHasNoNoteAboutDuplicates(t *testing.T) {
	t.Parallel()
	d := holding(t, unknownAt(keyIn("payments", "k")))
	d.input = envelope.Close(append(envelope.AppendHeader(nil, envelope.Value, "json", "price", "price.cents"), "{}"...))
	if got := show(t, admin.New(d, ignore), "k").Input; string(got.Result) != "{}" || got.Problem != "" {
		t.Errorf("got %+v, want the input without a note", got)
	}
}
