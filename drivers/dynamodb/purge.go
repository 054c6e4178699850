package idemdynamodb

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// stepReviewInterval is how often Purge checks a step that outlived its retention and is still
// needed.
const stepReviewInterval = 24 * time.Hour

// Purge implements [driver.Purger]. It does the two things that DynamoDB's TTL can't do alone: it
// erases the expired outcomes of records with a tombstone, and it lets the steps of abandoned calls
// expire. Purged counts those steps, which DynamoDB then deletes. Purge queries an index and never
// scans the table.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (res driver.PurgeResult, err error) {
	if err := checkLimit(p.Limit); err != nil {
		return res, err
	}

	res.Erased, err = s.purgeQueue(ctx, eraseQueue, p.Limit, s.eraseOutcome)
	if err != nil {
		return res, err
	}
	res.Purged, err = s.purgeQueue(ctx, stepQueue, p.Limit, s.reviewStep)
	return res, err
}

// purgeQueue calls purge for each due entry, stopping once it returns true limit times.
func (s *Store) purgeQueue(ctx context.Context, q queue, limit int, purge func(context.Context, queueEntry) (bool, error)) (int, error) {
	purged, err := collect(ctx, s.readQueue(q, 0, s.now().Now, limit), limit, func(entry queueEntry) (struct{}, bool, error) {
		done, err := purge(ctx, entry)
		return struct{}{}, done, err
	})
	return len(purged), err
}

func (s *Store) eraseOutcome(ctx context.Context, entry queueEntry) (bool, error) {
	found, err := s.readItem(ctx, entry.key.partition)
	if err != nil || found.Outcome() == nil {
		return false, err
	}

	erased, _, err := updateFromGuess(ctx, s, found.key, &found, func(it *item, c record.Clock) (plan[bool], error) {
		res := record.Erase(it.Record, c)
		if !res.Changed || it.hold.lasts(c) {
			return plan[bool]{answer: false}, nil
		}
		return planFrom(it, res), nil
	})
	return erased, err
}

// reviewStep unpins a step whose key can't run again. Otherwise, it schedules the next review and
// returns false.
func (s *Store) reviewStep(ctx context.Context, entry queueEntry) (bool, error) {
	stored, err := s.get(ctx, entry.key)
	if err != nil {
		return false, err
	}
	link, ok := decodeStepLink(stored)
	if !ok || link.reviewAt != entry.dueAt {
		return false, nil
	}

	parent, err := s.readItem(ctx, link.parent)
	if ignoreUnreadable(err) != nil {
		return false, err
	}
	if !isUnreadable(err) && !parent.needsSteps(link.generation) {
		retired, err := s.retireStep(ctx, link, unpinStep)
		if retired || err != nil {
			return retired, err
		}
	}

	nextReview := s.now().Now.Add(epoch.Span(stepReviewInterval))
	_, err = s.setLinkLifetime(ctx, link, stepQueue.entryFor(link.step, nextReview))
	return false, err
}
