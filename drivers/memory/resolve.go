package idemmemory

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	if err := ctx.Err(); err != nil {
		return driver.InspectResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.find(p.Key)
	if r == nil {
		return driver.InspectResult{}, nil
	}
	rec, found := r.show(s.now())
	return driver.InspectResult{Found: found, Record: rec}, nil
}

// show converts r to a [driver.Record]. It returns false if both the retention and the
// tombstone have expired.
func (r *record) show(now instant) (driver.Record, bool) {
	state, until := r.at(now)
	if state == 0 {
		return driver.Record{}, false
	}
	rec := driver.Record{
		Key:         r.key,
		State:       state,
		Guarantee:   r.guarantee,
		OnLapse:     r.onLapse,
		Fence:       r.fence,
		Generation:  r.generation,
		Attempt:     int(r.attempt),
		Owner:       r.owner,
		Fingerprint: r.fingerprint,
		Format:      int(r.format),
		Unfinished:  r.input() != nil && (state == driver.StateReleased || state == driver.StateClaimed && now >= r.end),
		ClaimedAt:   r.claimedAt.date(),
	}
	if state == driver.StateClaimed {
		rec.LeaseLeft = until.left(now)
		return rec, true
	}
	rec.LifeLeft = until.left(now)
	if state != driver.StateReleased {
		rec.CompletedAt = r.end.date()
	}
	if state == driver.StateCompleted {
		rec.Outcome = r.outcome
	}
	return rec, true
}

// Resolve implements [driver.Resolver].
func (s *Store) Resolve(ctx context.Context, p driver.ResolveParams) (driver.ResolveResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ResolveResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.ResolveResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.find(p.Key)
	if r == nil {
		return driver.ResolveResult{Applied: p.Action == driver.ResolveErase}, nil
	}
	now := s.now()
	state, until := r.at(now)
	switch {
	case p.Action == driver.ResolveErase && p.AppliesTo(state) && int(r.format) <= p.Format:
		if state == 0 {
			s.eraseSteps(r)
		}
		s.eraseOutcome(now, r)
		return driver.ResolveResult{Applied: true}, nil
	case state == 0:
		return driver.ResolveResult{}, nil
	case int(r.format) > p.Format:
		return driver.ResolveResult{}, driver.ErrNewerFormat
	case r.fence != p.Fence, !p.AppliesTo(state), state == driver.StateClaimed && now < until:
		res := driver.ResolveResult{State: state, Fence: r.fence}
		if state == driver.StateClaimed {
			res.LeaseLeft = until.left(now)
		}
		return res, nil
	}
	s.resolve(now, r, p)
	return driver.ResolveResult{Applied: true}, nil
}

func (s *Store) resolve(now instant, r *record, p driver.ResolveParams) {
	if p.Action != driver.ResolveRetain {
		r.token = driver.Token{}
		if p.From == driver.StateCompleted {
			r.fence++
		}
	}

	switch p.Action {
	case driver.ResolveRetain:
		r.retention = max(r.retention, now.after(p.Retention).left(r.end))
		s.enqueue(now, r)
	case driver.ResolveCompleted:
		s.complete(now, r, &driver.CompleteParams{
			To: driver.StateCompleted, Outcome: p.Outcome, Retention: p.Retention, Tombstone: p.Tombstone, Format: p.Format,
		})
	case driver.ResolveGiveUp:
		s.complete(now, r, &driver.CompleteParams{To: driver.StateUncertain, Retention: driver.RetainForever, Format: p.Format})
	case driver.ResolveNotRun:
		r.resolved = true
		s.release(now, r, p.Retention, true)
	case driver.ResolveForget:
		s.eraseSteps(r)
		s.remove(r)
	case driver.ResolveDiscard, driver.ResolveErase: // no record in memory is damaged, and Resolve has erased
	}
}
