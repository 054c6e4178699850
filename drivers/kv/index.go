package idemkv

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

// Two indexes say when a record needs attention: one when it has to be erased or deleted, the other when it is
// unfinished. An entry has its time in its key, and the ID of the record in its value. The record names its entries.
//
// The invariant is that each entry which a record names exists, and is due no later than the record. An entry may be due
// too early, and there may be entries that no record names. Whoever finds an entry reads the record, and believes only that.
// A backend cannot write two keys in one step, so two rules keep the invariant:
//
//  1. A writer reads the record, then writes the entries that it lacks, then swaps the record. Each try has new entries. A
//     crash in between leaves only an entry that nobody names.
//  2. A cleaner reads an entry, then swaps the record for one that does not name this entry, then deletes the entry.
//
// The cleaner swaps the record even if it names other entries already, because the entry may belong to a writer that is
// about to swap. That writer has read the record before the entry existed, so its swap now fails.
//
// If there is no record, the cleaner has nothing to swap, and cannot stop a writer that is about to create one. So it leaves
// the entry for [creationGrace]. A creation that takes longer than [slowCreation] is not reported as a success, so its function
// does not run, and the next writer gives the record new entries. If nobody asks for the key again, [Store.patrol] does.
const (
	// slowCreation is also too short for another record of the key to come and go, which takes [driver.FenceMemory]. So a
	// claim that is granted has a higher fence than all others.
	slowCreation  = driver.FenceMemory / 2
	creationGrace = time.Hour
)

// mayLackEntries reports whether the record may have been created so slowly that its entries were deleted before.
func (r *stored) mayLackEntries(c record.Clock) bool {
	return r.first && c.Reached(r.writtenAt.Add(span(slowCreation)))
}

// expiryDue returns when a purge has to look at the record, or [record.Never].
func (r *stored) expiryDue(c record.Clock) record.Time {
	if r.State == record.Free {
		return record.Never
	}
	unpinned := r.Record
	unpinned.Pinned = false
	if r.step == (stepOf{}) {
		return min(unpinned.DeleteAt(c), unpinned.EraseAt())
	}

	due := unpinned.DeleteAt(c)
	if due <= r.writtenAt { // it has outlived its retention, because its key can still run again
		return r.writtenAt.Add(span(stepReview))
	}
	return due
}

// entry is an index entry that this process has written.
type entry struct {
	key      string
	revision string // empty if the backend has not told it
}

// index gives the next record the entries that it needs, and returns those that are new.
func (s *Store) index(ctx context.Context, seen, next *snapshot, cleaning bool) (added []entry, err error) {
	c := seen.clock
	if seen.mayLackEntries(c) {
		next.expiryEntry = ""
		next.unfinishedEntry = ""
	}

	switch due := next.expiryDue(c); {
	case due == record.Never:
		next.expiryEntry = ""
	case dueOf(next.expiryEntry) > due:
		// A claim does not know the retention of its outcome. An entry that is due at once is early enough for any, so the
		// completion needs none. The next sweep moves it.
		if next.State == driver.StateClaimed && !cleaning {
			due = min(due, c.Now)
		}
		e, err := s.addEntry(ctx, expiryFolder, due, next.id)
		if err != nil {
			return nil, err
		}
		next.expiryEntry = e.key
		added = append(added, e)
	}

	switch {
	case !next.Pending(c):
		next.unfinishedEntry = ""
	case dueOf(next.unfinishedEntry) > next.ResumeAt:
		e, err := s.addUnfinishedEntry(ctx, next)
		if err != nil {
			return nil, err
		}
		next.unfinishedEntry = e.key
		next.unfinishedRevision = e.revision
		added = append(added, e)
	default:
		next.unfinishedRevision = seen.unfinishedRevision
	}
	return added, nil
}

// addEntry writes a new entry.
func (s *Store) addEntry(ctx context.Context, prefix string, due record.Time, id recordID) (entry, error) {
	key := newEntryKey(prefix, due)
	revision, written, err := s.backend.put(ctx, key, encodeEntry(id), "")
	if err != nil || written {
		return entry{key, revision}, err
	}

	// Nobody else knows the key, so the client must have sent the write twice.
	_, revision, err = s.backend.get(ctx, key)
	if err == nil && revision == "" {
		err = errRefused
	}
	return entry{key, revision}, err
}

// addUnfinishedEntry writes an entry that says when the record is unfinished. It uses a spare one if it can.
func (s *Store) addUnfinishedEntry(ctx context.Context, next *snapshot) (entry, error) {
	prefix := next.id.unfinishedPrefix()
	halfway := next.clock.Now + (next.ResumeAt-next.clock.Now)/2
	if spare, ok := s.spare.take(prefix, halfway, next.ResumeAt); ok {
		revision, written, err := s.backend.put(ctx, spare.key, encodeEntry(next.id), spare.revision)
		if err != nil || written {
			return entry{spare.key, revision}, err
		}
	}
	return s.addEntry(ctx, prefix, next.ResumeAt, next.id)
}

// withdraw deletes the entries of a write that has failed, unless the latest record names them after all.
func (s *Store) withdraw(ctx context.Context, added []entry, latest *snapshot) {
	for _, e := range added {
		if !latest.names(e.key) {
			s.dropEntry(ctx, e)
		}
	}
}

// retire disposes of the entries that a record named before it was written, and does not name any more. It leaves those
// that are due to the cleaners, which are about to find them.
func (s *Store) retire(ctx context.Context, before, written *snapshot) {
	isRetired := func(key string) bool { return key != "" && !written.names(key) && !written.clock.Reached(dueOf(key)) }

	if isRetired(before.expiryEntry) {
		s.dropEntry(ctx, entry{key: before.expiryEntry})
	}
	switch e := (entry{before.unfinishedEntry, before.unfinishedRevision}); {
	case !isRetired(e.key):
	case e.revision == "":
		s.dropEntry(ctx, e)
	default:
		s.spare.add(e)
	}
}

// dropEntry deletes an entry that no record can name any more. It ignores errors, because a cleaner finds the entry when it
// is due.
func (s *Store) dropEntry(ctx context.Context, e entry) {
	_ = s.deleteKey(ctx, e.key, e.revision)
}

// deleteKey deletes an entry or a link. If the revision is empty, it reads it first.
func (s *Store) deleteKey(ctx context.Context, key, revision string) (err error) {
	if revision == "" {
		if _, revision, err = s.backend.get(ctx, key); err != nil || revision == "" {
			return err
		}
	}
	_, err = s.backend.delete(ctx, key, revision)
	return err
}

// names reports whether the entry is one of the record's.
func (r *stored) names(entryKey string) bool {
	return entryKey == r.expiryEntry || entryKey == r.unfinishedEntry
}

// found is an entry that a scan has found, with its record.
type found struct {
	entry
	record snapshot
}

// follow reads an entry and its record. It returns false if the entry is gone, or if it or its record cannot be read. Such
// entries stay, and must not hold up the others.
func (s *Store) follow(ctx context.Context, entryKey string) (f found, ok bool, err error) {
	value, revision, err := s.backend.get(ctx, entryKey)
	if err != nil || revision == "" {
		return f, false, err
	}
	f.entry = entry{entryKey, revision}

	id, err := decodeEntry(value)
	if err == nil {
		f.record, err = s.read(ctx, id)
	}
	if isUnreadable(err) {
		return f, false, nil
	}
	return f, err == nil, err
}

// isYoung reports whether the writer of the entry may still be at work.
func (f *found) isYoung() bool { return !f.record.clock.Reached(dueOf(f.key).Add(span(creationGrace))) }

// clean removes an entry by the second rule. The record gets a new entry if it needs one. If erase is true, clean also
// erases an expired outcome, and reports whether it has.
func (s *Store) clean(ctx context.Context, f *found, erase bool) (erased bool, err error) {
	exists := false
	erased, err = changeFrom(ctx, s, f.record, func(seen *snapshot) (d decision[bool], err error) {
		exists = seen.revision != ""
		if !exists {
			return d, nil
		}

		next := seen.stored
		if res := record.Erase(seen.Record, seen.clock); erase && res.Changed {
			next.Record = res.Record
			d.answer = true
		}
		if next.expiryEntry == f.key {
			next.expiryEntry = ""
		}
		if next.unfinishedEntry == f.key {
			next.unfinishedEntry = ""
		}
		d.next = &next
		d.cleaning = true
		return d, nil
	})
	if err != nil || !exists && f.isYoung() {
		return false, err
	}
	return erased, s.deleteKey(ctx, f.key, f.revision)
}
