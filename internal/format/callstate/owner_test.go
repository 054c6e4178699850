package callstate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/callstate"
)

// Other releases read these bytes from the store. If this test fails, restore the form instead of
// changing the table.
func TestEveryFormKeepsItsBytesAndItsMeaning(t *testing.T) {
	t.Parallel()

	const (
		process = "process 7 on web-1"
		hold    = "WithRerunWindow, first run 2027-01-02T15:04:05Z"
	)
	firstRun := time.Date(2027, 1, 2, 15, 4, 5, 999e6, time.UTC).UnixMicro()
	a := func(n int) string { return strings.Repeat("a", n) }

	for name, row := range map[string]struct{ got, want, meaning string }{
		"call":                  {call(process, false), process, ""},
		"call with outer scope": {call(process, true), process + " (idem.WithOuterScope)", "outer scope"},
		"step":                  {step(process), process + " (idem.Step)", "step"},
		"step with outer scope": {step(call(process, true)), process + " (idem.WithOuterScope) (idem.Step)", "step"},
		"requeued job":          {callstate.RequeuedJob.Owner(), "idem.Retry", ""},
		"job":                   {callstate.Job.Owner(), "idem.Later", ""},
		"former key":            {callstate.FormerKeyMarker.Owner(), "idem.WithFormerKey", "marker"},
		"merged key":            {callstate.MergedKeyMarker.Owner(), "idem.WithOuterScope", "marker"},
		"doctor":                {callstate.Doctor.Owner(), "idem doctor", ""},
		"first format":          {call("", false), "", "missing"},
		"first format's step":   {step(""), " (idem.Step)", "step"},

		"after a crash":                {afterCrash(process), process + " (idem.AfterCrash)", "after crash"},
		"after a crash, outer scope":   {afterCrash(call(a(200), true)), a(88) + " (idem.AfterCrash) (idem.WithOuterScope)", "after crash, outer scope"},
		"first format's after a crash": {afterCrash(""), "", "missing"},

		"window": {withWindow(process, time.Hour), process + " (idem.RerunWindow 1h0m0s)", ""},
		"window after a crash": {
			withWindow(afterCrash(process), time.Hour), process + " (idem.RerunWindow 1h0m0s) (idem.AfterCrash)", "after crash",
		},
		"long window after a crash": {
			withWindow(afterCrash(call(a(200), true)), time.Hour),
			a(62) + " (idem.RerunWindow 1h0m0s) (idem.AfterCrash) (idem.WithOuterScope)", "after crash, outer scope",
		},

		"run now":               {runNow(process), "idem.RunNow", "run now"},
		"run now with a window": {runNow(withWindow(afterCrash(process), time.Hour)), "idem.RunNow (idem.RerunWindow 1h0m0s)", "run now"},

		"hold":                  {windowHold(firstRun, process), hold + "; " + process, "hold"},
		"hold with outer scope": {windowHold(firstRun, call("a; b", true)), hold + "; a; b (idem.WithOuterScope)", "hold, outer scope"},
		"hold on a hold":        {windowHold(firstRun, windowHold(0, "a; b")), hold + "; a; b", "hold"},
		"hold on a window":      {windowHold(firstRun, withWindow(process, time.Hour)), hold + "; " + process, "hold"},
		"first format's hold":   {windowHold(firstRun, ""), hold, "hold, missing"},

		"longest call":               {call(a(128), false), a(128), ""},
		"long call":                  {call(a(127)+"é", false), a(127), ""},
		"long call with outer scope": {call(a(200), true), a(106) + " (idem.WithOuterScope)", "outer scope"},
		"long step":                  {step(a(115) + "é"), a(115) + " (idem.Step)", "step"},
		"long hold": {
			windowHold(firstRun, call("é"+a(56), true)), hold + "; " + a(56) + " (idem.WithOuterScope)", "hold, outer scope",
		},
	} {
		if row.got != row.want {
			t.Errorf("%s: got %q, want %q", name, row.got, row.want)
		}
		if got := callstate.ParseOwner(row.want).String(); got != row.want {
			t.Errorf("%s: %q is written back as %q", name, row.want, got)
		}
		if got := meaningOf(row.want); got != row.meaning {
			t.Errorf("%s: %q is read as %q, want %q", name, row.want, got, row.meaning)
		}
	}
}

func meaningOf(text string) string {
	var meanings []string
	o := callstate.ParseOwner(text)
	for _, reading := range []struct {
		meaning string
		applies bool
	}{
		{"after crash", o.FollowsCrash},
		{"hold", o.IsHold()},
		{"marker", o.IsMarker()},
		{"run now", o.Role == callstate.RunNow},
		{"step", o.IsStep()},
		{"outer scope", o.HasOuterScope},
		{"missing", o.IsMissing()},
	} {
		if reading.applies {
			meanings = append(meanings, reading.meaning)
		}
	}
	return strings.Join(meanings, ", ")
}
