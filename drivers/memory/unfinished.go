package idemmemory

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// input returns the input of the function, or nil if the record has none.
func (r *record) input() []byte {
	if r.state == driver.StateCompleted {
		return nil
	}
	return r.outcome
}

// schedule sets whether [Store.Unfinished] returns the key from r.end on. It never returns a key without an input.
func (s *Store) schedule(r *record, unfinished bool) {
	if unfinished && r.input() != nil {
		s.resumeAt[r] = r.end
	} else {
		delete(s.resumeAt, r)
	}
}

// Unfinished implements [driver.Resumer]. It scans the records that have an input.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (res driver.UnfinishedResult, err error) {
	if p.Limit < 1 {
		return res, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	var due []*record
	for r, at := range s.resumeAt {
		if state, _ := r.at(now); state == 0 || r.key.Scope != p.Scope {
			continue
		}
		if at <= now {
			due = append(due, r)
		}
		if p.Count {
			res.Total++
			res.Oldest = max(res.Oldest, r.age(now))
		}
	}
	slices.SortFunc(due, func(a, b *record) int {
		return cmp.Or(cmp.Compare(s.resumeAt[a], s.resumeAt[b]), compareKeys(a.key, b.key))
	})

	for _, r := range due[:min(len(due), p.Limit)] {
		rec, _ := r.show(now)
		res.Keys = append(res.Keys, driver.UnfinishedKey{
			Record:   rec,
			Input:    r.input(),
			Idle:     now.left(r.end),
			Age:      r.age(now),
			Resolved: r.resolved && r.state == driver.StateReleased,
			Lapsed:   r.state == driver.StateClaimed,
		})
	}
	return res, nil
}

// age returns the time since the generation began.
func (r *record) age(now instant) time.Duration { return now.left(instant(r.generation * 1000)) }

// Postpone implements [driver.Resumer].
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (res driver.PostponeResult, err error) {
	if err := p.Validate(); err != nil {
		return res, err
	}
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()

	now := s.now()
	r := s.find(p.Key)
	at, ok := s.resumeAt[r]
	if !ok || at > now || r.fence != p.Fence || int(r.format) > p.Format {
		return res, nil
	}
	s.resumeAt[r] = now.after(p.For)
	return driver.PostponeResult{Postponed: true}, nil
}
