package idemdynamodb

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Unfinished implements [driver.Resumer]. It queries an index, so a key may appear a moment late.
// The work depends on p.Limit and not on the backlog, except that p.Count reads the index entry of
// every unfinished key in the scope.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (res driver.UnfinishedResult, err error) {
	if err := checkLimit(p.Limit); err != nil {
		return res, err
	}

	now := s.now()
	due := s.readQueue(resumeQueue(p.Scope), now.TimeOf(p.From), now.Now, p.Limit)
	res.Keys, err = collect(ctx, due, p.Limit, func(entry queueEntry) (driver.UnfinishedKey, bool, error) {
		return s.readUnfinished(ctx, entry, now)
	})
	if err == nil && p.Count {
		res.Total, res.Oldest, err = s.countUnfinished(ctx, p.Scope)
	}
	if err != nil {
		return driver.UnfinishedResult{}, err
	}
	return res, nil
}

// readUnfinished returns false if the entry is outdated or its record expired.
func (s *Store) readUnfinished(ctx context.Context, entry queueEntry, now record.Clock) (driver.UnfinishedKey, bool, error) {
	it, err := s.readItem(ctx, entry.key.partition)
	if err != nil || it.ResumeAt != entry.dueAt {
		return driver.UnfinishedKey{}, false, err
	}

	c := s.clockFor(&it, now)
	if !it.Due(c) {
		_, _, err := updateFromGuess(ctx, s, it.key, &it, dequeueExpired)
		return driver.UnfinishedKey{}, false, err
	}
	s.recent.observe(it)
	return it.ShowUnfinished(it.key, c), true, nil
}

// dequeueExpired takes an expired record out of its queue. Otherwise, every poll would read it
// until DynamoDB deletes it.
func dequeueExpired(it *item, c record.Clock) (p plan[struct{}], _ error) {
	if it.ResumeAt != 0 && !it.Pending(c) && !it.hold.lasts(c) {
		p.next = it.withRecord(it.Record)
		p.next.ResumeAt = 0
	}
	return p, nil
}

func (s *Store) countUnfinished(ctx context.Context, scope string) (total int, oldest time.Duration, err error) {
	now := s.now()
	all := s.readQueue(resumeQueue(scope), 0, record.Never, maxPageSize)
	for {
		entries, err := all.next(ctx, maxPageSize)
		if err != nil || len(entries) == 0 {
			return total, oldest, err
		}
		total += len(entries)
		for _, entry := range entries {
			oldest = max(oldest, now.Age(entry.generation))
		}
	}
}

// Postpone implements [driver.Resumer].
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	if err := p.Validate(); err != nil {
		return driver.PostponeResult{}, err
	}

	res, _, err := update(ctx, s, p.Key, func(it *item, c record.Clock) (plan[driver.PostponeResult], error) {
		if it.hold.lasts(c) {
			return plan[driver.PostponeResult]{}, nil
		}
		return planFrom(it, record.Postpone(it.Record, &p, c)), nil
	})
	return res, err
}
