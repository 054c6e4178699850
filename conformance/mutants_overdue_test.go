package conformance

import (
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// changingInspected returns a fault that edits every record that Inspect returns.
func changingInspected(name string, change func(m *mutant, r *driver.Record)) fault {
	return fault{name: name, inspect: func(m *mutant, p driver.InspectParams, next inspectNext) (driver.InspectResult, error) {
		res, err := next(p)
		change(m, &res.Record)
		return res, err
	}}
}

var overdueFaults = []fault{
	changingInspected("doesn't call CheckWindow in Inspect", func(_ *mutant, r *driver.Record) { r.UnknownSince = time.Time{} }),
	changingInspected("reports no LifeLeft for a crashed run", func(_ *mutant, r *driver.Record) {
		if r.State == driver.StateClaimed {
			r.LifeLeft = 0
		}
	}),
	changingInspected("ignores the rerun window of an unfinished key", func(_ *mutant, r *driver.Record) {
		if r.Unfinished {
			r.UnknownSince = time.Time{}
		}
	}),
	changingInspected("doesn't tell CheckWindow when the last run ended", func(m *mutant, r *driver.Record) {
		r.CheckWindow(time.Time{}, m.Now())
	}),
	changingInspected("counts a rerun window from the last claim", func(_ *mutant, r *driver.Record) {
		if !r.UnknownSince.IsZero() {
			r.UnknownSince = r.UnknownSince.Add(r.ClaimedAt.Sub(time.UnixMicro(r.Generation)))
		}
	}),
	{name: "compares states in List instead of calling Matches", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return p.State != 0 && r.State != p.State })
		return res, err
	}},
	{name: "skips released records when it lists unknown outcomes", list: func(_ *mutant, p driver.ListParams, next listNext) (driver.ListResult, error) {
		res, err := next(p)
		if p.SkipCompleted && p.State == driver.StateUncertain {
			res.Records = slices.DeleteFunc(res.Records, func(r driver.Record) bool { return r.State == driver.StateReleased })
		}
		return res, err
	}},
}
