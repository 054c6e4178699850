package idemmemory

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
)

// Complete implements [driver.Driver].
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if err := p.Validate(); err != nil {
		return driver.CompleteResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.CompleteResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	r := s.owned(p.Key, p.Token)
	if r == nil || r.state == driver.StateReleased {
		return driver.CompleteResult{}, driver.ErrLost
	}
	already := r.state != driver.StateClaimed
	if !already {
		s.complete(now, r, &p)
	}
	return driver.CompleteResult{
		CompletedAt: r.end.date(),
		LifeLeft:    r.end.after(r.retention).left(now),
		Already:     already,
	}, nil
}

// complete makes the record completed or uncertain.
func (s *Store) complete(now instant, r *record, p *driver.CompleteParams) {
	r.state = p.To
	r.end = now
	r.retention = p.Retention
	r.tombstone = p.Tombstone
	r.setFormat(p.Format)
	if p.NotBegun {
		r.attempt--
	}

	if p.To == driver.StateCompleted {
		r.outcome = p.Outcome
		r.stepsKept = false
		s.unpinSteps(r)
	}
	if p.Step != nil {
		s.addStep(now, r, p.Step)
	}
	s.schedule(r, p.Unfinished)
	s.enqueue(now, r)
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ReleaseResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.ReleaseResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.owned(p.Key, p.Token)
	switch {
	case r == nil:
		return driver.ReleaseResult{}, driver.ErrLost
	case r.state == driver.StateReleased:
		return driver.ReleaseResult{}, nil
	case r.state != driver.StateClaimed:
		return driver.ReleaseResult{}, driver.ErrLost
	}

	if p.NotBegun {
		r.attempt--
	}
	r.resolved = r.resolved && p.NotBegun
	s.release(s.now(), r, p.Keep, p.Unfinished || p.NotBegun && r.tookOver)
	return driver.ReleaseResult{}, nil
}

// release ends the claim without an outcome. If unfinished is true, a record with an input keeps it, and does not expire.
func (s *Store) release(now instant, r *record, keep time.Duration, unfinished bool) {
	if unfinished && r.input() != nil {
		keep = driver.RetainForever
	} else {
		r.outcome = nil
	}

	r.state = driver.StateReleased
	r.end = now
	r.owner = ""
	r.retention = max(keep, driver.FenceMemory)
	r.tombstone = 0
	s.schedule(r, true)
	s.enqueue(now, r)
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if err := p.Validate(); err != nil {
		return driver.RenewResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.RenewResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	r := s.owned(p.Key, p.Token)
	if r == nil || r.state != driver.StateClaimed {
		return driver.RenewResult{}, driver.ErrLost
	}
	if end := now.after(p.Lease); end > r.end {
		r.end = end
		s.schedule(r, true)
		s.enqueue(now, r)
	}
	return driver.RenewResult{LeaseLeft: r.end.left(now)}, nil
}

// owned returns the record of the key, or nil if there is no record or its token is not t.
func (s *Store) owned(k driver.Key, t driver.Token) *record {
	if r := s.find(k); r != nil && r.token == t {
		return r
	}
	return nil
}
