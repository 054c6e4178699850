package idemkv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
	"github.com/idem-go/idem/internal/wait"
)

// maxTries limits how often a change begins again. Each failed try means that another writer has succeeded.
const maxTries = 20

var (
	pauses = wait.Backoff{First: 100 * time.Microsecond, Longest: 50 * time.Millisecond}

	errContended = fmt.Errorf("%w: other calls have changed the record %d times in a row: try again", driver.ErrUnknown, maxTries)
	errSlow      = fmt.Errorf("%w: creating the record has taken more than %v: try again", driver.ErrUnknown, slowCreation)
)

// snapshot is a record as it was read or written.
type snapshot struct {
	stored

	id       recordID
	revision string // empty if the key does not exist in the backend
	nonce    nonce
	clock    record.Clock // the time at which the rules see the record

	// unfinishedRevision is the revision of the record's entry in the index of unfinished keys, if this process has written it.
	unfinishedRevision string
}

// read returns the record with the given ID. If its value cannot be read, the snapshot still has the revision.
func (s *Store) read(ctx context.Context, id recordID) (snapshot, error) {
	// With a time from after the read, a lease that was renewed in between would seem to have expired.
	before := s.now()
	value, revision, err := s.backend.get(ctx, id.key())
	if err != nil {
		return snapshot{}, err
	}

	seen := snapshot{id: id, revision: revision}
	if revision != "" {
		seen.stored, seen.nonce, err = decodeRecord(id, value)
	}
	seen.clock = s.notBefore(seen.writtenAt, before)
	return seen, err
}

// notBefore moves c forward to the time of a record's last write, so that time does not run backwards for the record. It
// follows another process's clock only as far as the skew allows.
func (s *Store) notBefore(written record.Time, c record.Clock) record.Clock {
	if written > c.Now {
		c.Now = max(c.Now, min(written, s.now().Now.Add(span(s.skew))))
	}
	return c
}

// isUnreadable reports whether err means that the backend has answered with a value that this program cannot use.
func isUnreadable(err error) bool {
	return errors.Is(err, driver.ErrCorrupt) || errors.Is(err, driver.ErrNewerFormat)
}

// decision is what a method wants to do with a record.
type decision[Answer any] struct {
	answer Answer
	next   *stored // what to write; nil leaves the record as it is

	// cleaning means that the write only moves index entries or erases. No completion of this process follows it.
	cleaning bool
}

// applying returns the decision to do what a rule says.
func applying[Answer any](seen *snapshot, res record.Result[Answer]) decision[Answer] {
	d := decision[Answer]{answer: res.Answer}
	if res.Changed {
		next := seen.stored
		next.Record = res.Record
		d.next = &next
	}
	return d
}

// change reads a record, and carries out what decide returns. It begins again if another call has written the record in
// between. It returns the answer only if the write has succeeded, or if there was nothing to write.
func change[Answer any](ctx context.Context, s *Store, id recordID, decide func(*snapshot) (decision[Answer], error)) (Answer, error) {
	seen, err := s.read(ctx, id)
	if err != nil {
		var none Answer
		return none, err
	}
	return changeFrom(ctx, s, seen, decide)
}

// changeOwn is like [change], but begins with the record as this process has claimed it, which saves a read. If that copy
// is out of date, its write fails. An answer without a write always comes from a read.
func changeOwn[Answer any](ctx context.Context, s *Store, id recordID, decide func(*snapshot) (decision[Answer], error)) (Answer, error) {
	claimed, ok := s.claims.take(id)
	if !ok {
		return change(ctx, s, id, decide)
	}
	claimed.clock = s.notBefore(claimed.writtenAt, s.now())

	d, err := decide(&claimed)
	if err != nil || d.next == nil {
		return change(ctx, s, id, decide)
	}
	latest, done, err := s.write(ctx, &claimed, *d.next, d.cleaning)
	if err != nil {
		var none Answer
		return none, err
	}
	if done {
		return d.answer, nil
	}
	return changeFrom(ctx, s, latest, decide)
}

// changeFrom is like [change], for a record that has just been read.
func changeFrom[Answer any](ctx context.Context, s *Store, seen snapshot, decide func(*snapshot) (decision[Answer], error)) (Answer, error) {
	var none Answer
	for try := 1; try <= maxTries; try++ {
		d, err := decide(&seen)
		if err != nil {
			return none, err
		}
		if d.next == nil {
			return d.answer, nil
		}

		latest, done, err := s.write(ctx, &seen, *d.next, d.cleaning)
		if err != nil {
			return none, err
		}
		if done {
			return d.answer, nil
		}

		seen = latest
		if try > 2 {
			wait.Sleep(ctx, pauses.Jittered(try))
			if seen, err = s.read(ctx, seen.id); err != nil {
				return none, err
			}
		}
	}
	return none, errContended
}

// write replaces the record that was seen by the next one, and keeps the indexes up to date. If another call has written
// the record first, done is false, and latest is the record as it is now.
func (s *Store) write(ctx context.Context, seen *snapshot, next stored, cleaning bool) (latest snapshot, done bool, err error) {
	next.writtenAt = seen.clock.Now
	next.first = seen.revision == ""
	written := snapshot{stored: next, id: seen.id, nonce: newNonce(), clock: seen.clock}
	added, err := s.index(ctx, seen, &written, cleaning)
	if err != nil {
		return latest, false, err
	}

	revision, done, err := s.backend.put(ctx, seen.id.key(), written.encode(written.nonce), seen.revision)
	if err != nil {
		return latest, false, fmt.Errorf("%w: %w", driver.ErrUnknown, err)
	}
	if !done {
		if latest, err = s.read(ctx, seen.id); err != nil {
			return latest, false, fmt.Errorf("%w: %w", driver.ErrUnknown, err)
		}
		if latest.nonce != written.nonce { // otherwise the client has sent the write twice
			s.withdraw(ctx, added, &latest)
			return latest, false, nil
		}
		revision = latest.revision
	}
	if written.mayLackEntries(s.now()) {
		return latest, false, errSlow
	}

	written.revision = revision
	if !cleaning {
		s.claims.update(&written)
	}
	s.retire(ctx, seen, &written)
	return written, true, nil
}
