package idemmemory

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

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

	c := s.clock()
	var due []*entry
	for e := range s.pending {
		if e.scope.name != p.Scope {
			continue
		}
		if e.Due(c) {
			due = append(due, e)
		}
		if p.Count && e.Pending(c) {
			res.Total++
			res.Oldest = max(res.Oldest, c.Age(e.Generation))
		}
	}
	slices.SortFunc(due, func(a, b *entry) int { return cmp.Or(cmp.Compare(a.ResumeAt, b.ResumeAt), cmp.Compare(a.id, b.id)) })

	for _, e := range due[:min(len(due), p.Limit)] {
		res.Keys = append(res.Keys, e.ShowUnfinished(e.key(), c))
	}
	return res, nil
}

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

	e := s.find(p.Key)
	if e == nil {
		return res, nil
	}
	c := s.clock()
	postponed := record.Postpone(e.Record, &p, c)
	if postponed.Changed {
		s.update(e, &postponed.Record, c)
	}
	return postponed.Answer, nil
}
