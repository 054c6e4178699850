package idemkv

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/record"
	"github.com/idem-go/idem/internal/wait"
)

// maxUpdateTries limits how often an update starts again after a conflict. Each conflict means that another writer has succeeded.
const maxUpdateTries = 20

var (
	contentionBackoff = wait.Backoff{First: 100 * time.Microsecond, Longest: 50 * time.Millisecond}

	errContended = errs.Wrapf(driver.ErrUnknown, "gave up after other calls changed the record %d times in a row, "+
		"but the write may have been applied; try again", maxUpdateTries)
	errRecordCreatedTooSlowly = errs.Wrapf(driver.ErrUnknown, "creating the record took more than %v, "+
		"and the write may have been applied; try again", maxRecordCreationTime)
)

// snapshot is a record as it was read or written.
type snapshot struct {
	storedRecord

	id       recordID
	revision string // empty if the key does not exist in the backend
	nonce    nonce
	clock    record.Clock // the current time, for the rules of package record

	// unfinishedEntryRevision is the revision of the record's entry in the index of unfinished keys, if this process has written it.
	unfinishedEntryRevision string
}

// readRecord returns the record with the given ID. If its value cannot be read, the snapshot still has the revision.
func (s *Store) readRecord(ctx context.Context, id recordID) (snapshot, error) {
	// With a time from after the read, a lease that was renewed in between would seem to have expired.
	before := s.now()
	value, revision, err := s.backend.get(ctx, id.key())
	if err != nil {
		return snapshot{}, err
	}

	seen := snapshot{id: id, revision: revision}
	if revision != "" {
		seen.storedRecord, seen.nonce, err = decodeRecord(id, value)
	}
	seen.clock = s.advanceClockTo(seen.writtenAt, before)
	return seen, err
}

// advanceClockTo moves c forward to the time of a record's last write, so that time does not run backwards for the record. It
// follows another process's clock only as far as the skew allows.
func (s *Store) advanceClockTo(written record.Time, c record.Clock) record.Clock {
	if written > c.Now {
		c.Now = max(c.Now, min(written, s.now().Now.Add(toClockSpan(s.skew))))
	}
	return c
}

// isUnreadable reports whether err means that the backend has answered with a value that this program cannot use.
func isUnreadable(err error) bool {
	return errors.Is(err, driver.ErrCorrupt) || errors.Is(err, driver.ErrNewerFormat)
}

// updatePlan is what a method wants to write to a record, and the answer to return if that succeeds.
type updatePlan[Answer any] struct {
	answer Answer
	next   *storedRecord // what to write; nil leaves the record as it is

	// isCleanup means that the write only moves index entries or erases an outcome. The record is then not put in the claim cache.
	isCleanup bool
}

// planFromRule converts the result of a rule of package record into an updatePlan.
func planFromRule[Answer any](seen *snapshot, res record.Result[Answer]) updatePlan[Answer] {
	d := updatePlan[Answer]{answer: res.Answer}
	if res.Changed {
		next := seen.storedRecord
		next.Record = res.Record
		d.next = &next
	}
	return d
}

// updateRecord reads a record, and carries out what decide returns. It begins again if another call has written the record in
// between. It returns the answer only if the write has succeeded, or if there was nothing to write.
func updateRecord[Answer any](ctx context.Context, s *Store, id recordID, decide func(*snapshot) (updatePlan[Answer], error)) (Answer, error) {
	seen, err := s.readRecord(ctx, id)
	if err != nil {
		var none Answer
		return none, err
	}
	return updateFromSnapshot(ctx, s, seen, decide)
}

// updateClaimedRecord is like [updateRecord], but begins with the copy of the record in the claim cache, which saves a read. If the
// copy is out of date, the compare-and-swap fails. If decide wants no write, nothing would check the copy, so the record is read
// from the backend and decide is called again.
func updateClaimedRecord[Answer any](ctx context.Context, s *Store, id recordID, decide func(*snapshot) (updatePlan[Answer], error)) (Answer, error) {
	claimed, ok := s.claims.take(id)
	if !ok {
		return updateRecord(ctx, s, id, decide)
	}
	claimed.clock = s.advanceClockTo(claimed.writtenAt, s.now())

	d, err := decide(&claimed)
	if err != nil || d.next == nil {
		return updateRecord(ctx, s, id, decide)
	}
	latest, done, err := s.writeRecord(ctx, &claimed, *d.next, d.isCleanup)
	if err != nil {
		var none Answer
		return none, err
	}
	if done {
		return d.answer, nil
	}
	return updateFromSnapshot(ctx, s, latest, decide)
}

// updateFromSnapshot is like [updateRecord], for a record that has just been read.
func updateFromSnapshot[Answer any](
	ctx context.Context, s *Store, seen snapshot, decide func(*snapshot) (updatePlan[Answer], error),
) (Answer, error) {
	var none Answer
	for try := 1; try <= maxUpdateTries; try++ {
		d, err := decide(&seen)
		if err != nil {
			return none, err
		}
		if d.next == nil {
			return d.answer, nil
		}

		latest, done, err := s.writeRecord(ctx, &seen, *d.next, d.isCleanup)
		if err != nil {
			return none, err
		}
		if done {
			return d.answer, nil
		}

		seen = latest
		if try > 2 {
			wait.Sleep(ctx, contentionBackoff.Jittered(try))
			if seen, err = s.readRecord(ctx, seen.id); err != nil {
				return none, err
			}
		}
	}
	return none, errContended
}

// writeRecord replaces the record seen with next by compare-and-swap, and updates the indexes. If another call has written the
// record first, done is false, and latest is the current record.
func (s *Store) writeRecord(ctx context.Context, seen *snapshot, next storedRecord, isCleanup bool) (latest snapshot, done bool, err error) {
	next.writtenAt = seen.clock.Now
	next.isFirstWrite = seen.revision == ""
	written := snapshot{storedRecord: next, id: seen.id, nonce: newNonce(), clock: seen.clock}
	added, err := s.writeIndexEntries(ctx, seen, &written, isCleanup)
	if err != nil {
		return latest, false, err
	}

	revision, done, err := s.backend.put(ctx, seen.id.key(), written.encode(written.nonce), seen.revision)
	if err != nil {
		return latest, false, errs.Wrapf(driver.ErrUnknown, "write may have been applied: %w", err)
	}
	if !done {
		if latest, err = s.readRecord(ctx, seen.id); err != nil {
			return latest, false, errs.Wrapf(driver.ErrUnknown, "write may have been applied: %w", err)
		}

		// If the nonces are equal, the write has succeeded: the client has sent it twice, and has reported the second try.
		if latest.nonce != written.nonce {
			s.deleteUnusedEntries(ctx, added, &latest)
			return latest, false, nil
		}
		revision = latest.revision
	}
	if written.mayLackIndexEntries(s.now()) {
		return latest, false, errRecordCreatedTooSlowly
	}

	written.revision = revision
	if !isCleanup {
		s.claims.update(&written)
	}
	s.releaseOldEntries(ctx, seen, &written)
	return written, true, nil
}
