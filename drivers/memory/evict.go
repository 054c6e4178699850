package idemmemory

import (
	"context"
	"fmt"
	"math/bits"
	"time"

	"github.com/idem-go/idem/driver"
)

// rank is the order in which a full store deletes records that have not expired.
type rank uint8

const (
	released  rank = iota
	completed      // of an AtLeastOnce operation, whose function may run again
	protected      // all other records, which a full store never deletes
)

func (r *record) rank() rank {
	switch {
	case r.pinned, r.halfDone():
		return protected
	case r.state == driver.StateReleased:
		return released
	case r.state == driver.StateCompleted && r.guarantee == driver.AtLeastOnce:
		return completed
	default:
		return protected
	}
}

// queue holds the records of one rank that are kept for the same time after their last change. They expire in the
// order in which they were changed, so nothing has to be sorted.
type queue struct {
	rank rank
	keep time.Duration
	ring record // the head of the linked list: between the last record and the first
}

// first returns the record that expires first, or nil if the queue is empty.
func (q *queue) first() *record {
	if q.ring.next == &q.ring {
		return nil
	}
	return q.ring.next
}

// enqueue moves a record that has just changed to the end of its queue.
func (s *Store) enqueue(now instant, r *record) {
	r.leave()
	q := s.queue(r.rank(), r.due().left(now))
	r.prev, r.next = q.ring.prev, &q.ring
	r.prev.next, r.next.prev = r, r
}

// leave removes the record from its queue, if it is in one.
func (r *record) leave() {
	if r.next != nil {
		r.prev.next, r.next.prev = r.next, r.prev
	}
}

// queue returns the queue for records of a rank that are kept for the given time. It rounds keep up, by at most
// 12.5%, so that similar retentions share a queue. Otherwise there could be as many queues as different retentions.
func (s *Store) queue(k rank, keep time.Duration) *queue {
	keep = driver.RoundUp(keep, 1<<max(bits.Len64(uint64(keep))-4, 0)) //nolint:gosec // keep is not below 0
	for _, q := range s.queues {
		if q.keep == keep && q.rank == k {
			return q
		}
	}
	q := &queue{rank: k, keep: keep}
	q.ring.prev, q.ring.next = &q.ring, &q.ring
	s.queues = append(s.queues, q)
	return q
}

// makeRoom makes room for one more record. It returns false if the store is full of records that it must not delete.
func (s *Store) makeRoom(now instant) bool {
	s.purge(now, 2) // more than the one being added, so that expired records do not pile up
	if s.count < s.maxRecords {
		return true
	}
	for k := range protected {
		if r := s.next(k); r != nil {
			s.remove(r)
			return true
		}
	}
	return false
}

// next returns the next record to expire among those of rank k, or nil if there is none.
func (s *Store) next(k rank) (next *record) {
	for _, q := range s.queues {
		if r := q.first(); r != nil && q.rank == k && (next == nil || r.gone() < next.gone()) {
			next = r
		}
	}
	return next
}

// purge deletes up to limit expired records, and erases as many outcomes.
func (s *Store) purge(now instant, limit int) (res driver.PurgeResult) {
	for _, q := range s.queues {
		for r := q.first(); r != nil && now >= r.due(); r = q.first() {
			if now >= r.gone() && res.Purged < limit {
				s.remove(r)
				res.Purged++
				continue
			}
			if r.due() >= r.gone() || res.Erased == limit {
				break
			}
			s.eraseOutcome(now, r)
			res.Erased++
		}
	}
	return res
}

// eraseOutcome removes the outcome of a record whose retention is over.
func (s *Store) eraseOutcome(now instant, r *record) {
	if r.state == driver.StateCompleted {
		r.outcome = nil
		s.enqueue(now, r)
	}
}

// Purge implements [driver.Purger]. It may keep a record or an outcome past its expiry, by up to an eighth of its lifetime.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	if p.Limit < 1 {
		return driver.PurgeResult{}, fmt.Errorf("%w: Limit is %d, but must be above 0", driver.ErrInvalid, p.Limit)
	}
	if err := ctx.Err(); err != nil {
		return driver.PurgeResult{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.purge(s.now(), p.Limit), nil
}
