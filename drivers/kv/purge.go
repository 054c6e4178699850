package idemkv

import (
	"context"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Purge implements [driver.Purger]. It reads the records whose index entries are due, plus a few
// others, and returns once it has deleted or erased Limit records. Programs that run for more than
// a minute don't need to call it, because background sweeps do the same work.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (res driver.PurgeResult, err error) {
	if err := checkLimit(p.Limit); err != nil {
		return res, err
	}

	wanted := func() int { return p.Limit - max(res.Purged, res.Erased) }
	err = visitRange(ctx, s.backend, rangeDueBy(expiryFolder, "", s.now().Now), wanted, s.purgeByExpiryEntry, func(_ string, one driver.PurgeResult) {
		res.Purged += one.Purged
		res.Erased += one.Erased
	})
	if err == nil && wanted() > 0 {
		err = s.scrubNextKeys(ctx)
	}
	if err != nil {
		return driver.PurgeResult{}, err
	}
	return res, nil
}

// purgeByExpiryEntry handles a due entry in the expiry index. It deletes the record, erases its
// outcome, or gives it a later entry.
func (s *Store) purgeByExpiryEntry(ctx context.Context, entryKey string) (res driver.PurgeResult, err error) {
	f, ok, err := s.readEntryAndRecord(ctx, entryKey)
	if !ok {
		return res, err
	}
	r := &f.record
	if r.State == driver.StateClaimed && !r.clock.Reached(r.End) && f.isInOrphanGracePeriod() {
		return res, nil // the function is still running, and its completion will reuse this entry
	}

	purged, err := s.purgeIfExpired(ctx, r)
	if err != nil {
		return res, err
	}
	if purged {
		res.Purged = 1
		return res, s.deleteKey(ctx, f.key, f.revision)
	}

	erased, err := s.cleanUpEntry(ctx, &f, true)
	if erased {
		res.Erased = 1
	}
	return res, err
}

// purgeIfExpired deletes a record that's no longer needed, unless it changed since it was read. For
// a step, it deletes the link first, because the link couldn't be found without the record.
func (s *Store) purgeIfExpired(ctx context.Context, r *snapshot) (purged bool, err error) {
	unpinned := r.Record
	unpinned.Pinned = false
	if r.State == record.Free || !r.clock.Reached(unpinned.DeleteAt(r.clock)) {
		return false, nil
	}

	if r.step != (stepLink{}) {
		if needed, err := s.isStepNeeded(ctx, r.step); err != nil || needed {
			return false, err
		}
		if err := s.deleteKey(ctx, stepLinkKey(r.id, r.step), ""); err != nil {
			return false, err
		}
	}
	return s.deleteRecord(ctx, r)
}

// deleteRecord deletes a record, unless it changed since it was read. If the backend reuses
// revisions, it writes a deletion marker instead.
func (s *Store) deleteRecord(ctx context.Context, r *snapshot) (removed bool, err error) {
	kind, err := s.revisionKind(ctx)
	if err != nil {
		return false, err
	}
	s.claims.take(r.id)

	if kind == revisionsAreReused {
		_, removed, err = s.backend.put(ctx, r.id.key(), new(storedRecord).encode(newNonce()), r.revision)
		return removed, err
	}
	return s.backend.delete(ctx, r.id.key(), r.revision)
}
