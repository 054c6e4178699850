package record

import "github.com/idem-go/idem/driver"

// setUnfinished sets whether the key becomes unfinished at r.End. A key without an input is never
// unfinished.
func (r *Record) setUnfinished(unfinished bool) {
	r.ResumeAt = 0
	if unfinished && r.Input() != nil {
		r.ResumeAt = r.End
	}
}

// Pending reports whether the key counts toward [driver.UnfinishedResult.Total] by being due,
// postponed, or running.
func (r *Record) Pending(c Clock) bool {
	state, _ := r.StateAt(c)
	return r.ResumeAt != 0 && state != Free
}

// Due reports whether [driver.Resumer.Unfinished] should return the key now. That method orders
// keys by ResumeAt.
func (r *Record) Due(c Clock) bool { return r.Pending(c) && c.Reached(r.ResumeAt) }

// ShowUnfinished describes a due record, under the key k, for [driver.Resumer.Unfinished].
func (r *Record) ShowUnfinished(k driver.Key, c Clock) driver.UnfinishedKey {
	shown, _ := r.Show(k, c)
	return driver.UnfinishedKey{
		Record:   shown,
		Input:    r.Input(),
		Idle:     c.Between(r.End, c.Now),
		Age:      c.Age(r.Generation),
		DueAt:    c.Date(r.ResumeAt),
		Resolved: r.Resolved && r.State == driver.StateReleased,
		Lapsed:   r.State == driver.StateClaimed,
	}
}

// Inspect describes the record, following the contract of [driver.Inspector.Inspect].
func (r *Record) Inspect(p *driver.InspectParams, c Clock) (res driver.InspectResult) {
	res.Record, res.Found = r.Show(p.Key, c)
	if !p.Unfinished || !res.Record.Unfinished && res.Record.State != driver.StateUncertain {
		return res
	}

	res.Input = r.Input()
	res.Resolved = r.Resolved && r.State == driver.StateReleased
	if r.ResumeAt != 0 {
		res.DueAt = c.Date(r.ResumeAt)
	}
	return res
}

// Postpone delays when a due key is next resumed, following the contract of
// [driver.Resumer.Postpone].
func Postpone(r Record, p *driver.PostponeParams, c Clock) (res Result[driver.PostponeResult]) {
	if !r.Due(c) || r.Fence != p.Fence || r.hasNewerFormatThan(p.Format) {
		return res
	}

	r.ResumeAt = c.after(p.For)
	return Result[driver.PostponeResult]{Answer: driver.PostponeResult{Postponed: true}, Changed: true, Record: r}
}

// Scheduling returns the release that [driver.Scheduler.Schedule] sends to end its claim, once
// [Claim] grants it.
func Scheduling(p *driver.ClaimParams) *driver.ReleaseParams {
	return &driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true, NotBegun: true}
}
