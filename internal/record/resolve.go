package record

import "github.com/idem-go/idem/driver"

// Show describes the record of the key k as it is now. It returns false if the key is [Free].
func (r *Record) Show(k driver.Key, c Clock) (shown driver.Record, found bool) {
	state, until := r.StateAt(c)
	if state == Free {
		return shown, false
	}

	shown = driver.Record{
		Key:         k,
		State:       state,
		Guarantee:   r.Guarantee,
		OnLapse:     r.OnLapse,
		Fence:       r.Fence,
		Generation:  r.Generation,
		Attempt:     int(r.Attempt),
		Owner:       r.Owner,
		Fingerprint: r.Fingerprint,
		Format:      int(r.Format),
		ClaimedAt:   c.Date(r.ClaimedAt),
	}
	switch state {
	case driver.StateClaimed:
		shown.LeaseLeft = c.Left(until)
		shown.Unfinished = r.Input() != nil && shown.LeaseLeft == 0
	case driver.StateReleased:
		shown.LifeLeft = c.Left(until)
		shown.Unfinished = r.Input() != nil
	case driver.StateCompleted, driver.StateUncertain, driver.StateExpired:
		shown.LifeLeft = c.Left(until)
		shown.CompletedAt = c.Date(r.End)
	}
	if state == driver.StateCompleted {
		shown.Outcome = r.Outcome()
	}
	return shown, true
}

// Resolve is the rule of [driver.Resolver.Resolve] for a record that can be read. [driver.ResolveDiscard] applies to no
// such record.
//
// If eraseSteps is true, the driver stores the record first. Then it deletes the finished steps of the key whose
// generation is not above the record's Fence.
func Resolve(r Record, p *driver.ResolveParams, c Clock) (res Result[driver.ResolveResult], eraseSteps bool, err error) {
	state, _ := r.StateAt(c)
	switch {
	case r.hasNewerFormatThan(p.Format):
		return res, false, driver.ErrNewerFormat
	case p.Action == driver.ResolveErase && p.AppliesTo(state):
		erased := Erase(r, c)
		res.Answer.Applied = true
		res.Changed = erased.Changed
		res.Record = erased.Record
		return res, state == Free && r.State != Free, nil
	case state == Free: // an earlier call may have forgotten the key, and then have failed to erase its steps
		return res, p.Action == driver.ResolveForget && r.State != Free, nil
	case r.Fence != p.Fence, !p.AppliesTo(state), r.leaseLeft(c) > 0:
		res.Answer = driver.ResolveResult{State: state, Fence: r.Fence, LeaseLeft: r.leaseLeft(c)}
		return res, false, nil
	}

	r.resolve(p, c)
	res.Answer.Applied = true
	res.Changed = true
	res.Record = r
	return res, p.Action == driver.ResolveForget, nil
}

// resolve applies the action.
func (r *Record) resolve(p *driver.ResolveParams, c Clock) {
	if p.Action == driver.ResolveRetain {
		r.Retention = max(r.Retention, c.Span(c.Between(r.End, c.after(p.Retention))))
		return
	}

	r.Token = driver.Token{}
	if p.From == driver.StateCompleted { // so that only one of two concurrent corrections is applied
		r.Fence++
	}

	switch p.Action {
	case driver.ResolveCompleted:
		r.complete(&driver.CompleteParams{
			To: driver.StateCompleted, Outcome: p.Outcome, Retention: p.Retention, Tombstone: p.Tombstone, Format: p.Format,
		}, c)
	case driver.ResolveGiveUp:
		r.complete(&driver.CompleteParams{To: driver.StateUncertain, Retention: driver.RetainForever, Format: p.Format}, c)
	case driver.ResolveNotRun:
		r.Resolved = true
		r.release(p.Retention, true, c)
	case driver.ResolveForget:
		r.forget(c)
	case driver.ResolveRetain, driver.ResolveErase, driver.ResolveDiscard: // these do not get here
	}
}

// forget leaves a released record without a retention. The key is free at once, and the next claim gets a higher fence.
func (r *Record) forget(c Clock) {
	*r = Record{State: driver.StateReleased, Fence: r.Fence, Format: r.Format, End: c.Now}
}
