package idemkv

import (
	"cmp"
	"context"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Unfinished implements [driver.Resumer]. It reads the scope's due index entries and cleans up any
// whose records aren't due, taking a single request if there are none. Counting reads all of the
// scope's running and unfinished records.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (res driver.UnfinishedResult, err error) {
	if err := checkLimit(p.Limit); err != nil {
		return res, err
	}
	if p.Count {
		if res, err = s.countUnfinished(ctx, p.Scope); err != nil {
			return driver.UnfinishedResult{}, err
		}
	}

	// A key's DueAt comes from its index entry rather than its record, because the entry can be due
	// earlier than the record, and keys are returned in entry order.
	type dueRecord struct {
		*snapshot
		entryAt record.Time
	}
	var due []dueRecord
	wanted := func() int { return p.Limit - len(due) }
	now := s.now()
	entries := rangeDueBy(unfinishedFolder, scopeHash(p.Scope), now.Now)
	if !p.From.IsZero() {
		entries.after += fixedWidthHex(int64(now.TimeOf(p.From)))
	}
	err = visitRange(ctx, s.backend, entries, wanted, s.readUnfinishedOrCleanUp, func(entryKey string, r *snapshot) {
		if r != nil && r.key.Scope == p.Scope && !slices.ContainsFunc(due, func(other dueRecord) bool { return other.id == r.id }) {
			due = append(due, dueRecord{r, entryDueTime(entryKey)})
		}
	})
	if err != nil {
		return driver.UnfinishedResult{}, err
	}

	slices.SortStableFunc(due, func(a, b dueRecord) int { return cmp.Compare(a.ResumeAt, b.ResumeAt) })
	for _, r := range due {
		k := r.ShowUnfinished(r.key, r.clock)
		k.DueAt = r.clock.Date(r.entryAt)
		res.Keys = append(res.Keys, k)
	}
	s.sweepIfDue()
	return res, nil
}

// readUnfinishedOrCleanUp returns an entry's record if it's currently unfinished. Otherwise it
// cleans up the entry and returns nil.
func (s *Store) readUnfinishedOrCleanUp(ctx context.Context, entryKey string) (due *snapshot, err error) {
	f, ok, err := s.readEntryAndRecord(ctx, entryKey)
	if !ok {
		return nil, err
	}
	if f.record.Due(f.record.clock) {
		due = &f.record
	}
	if due == nil || !due.referencesEntry(entryKey) {
		_, err = s.cleanUpEntry(ctx, &f, false)
	}
	return due, err
}

// countUnfinished counts a scope's pending records. It sets only Total and Oldest in the result.
func (s *Store) countUnfinished(ctx context.Context, scope string) (res driver.UnfinishedResult, err error) {
	follow := func(ctx context.Context, entryKey string) (snapshot, error) {
		f, _, err := s.readEntryAndRecord(ctx, entryKey)
		return f.record, err
	}
	err = visitRange(ctx, s.backend, rangeWithPrefix(unfinishedFolder, scopeHash(scope)), wantAllResults, follow, func(entryKey string, r snapshot) {
		if r.referencesEntry(entryKey) && r.key.Scope == scope && r.Pending(r.clock) {
			res.Total++
			res.Oldest = max(res.Oldest, r.clock.Age(r.Generation))
		}
	})
	return res, err
}

// Postpone implements [driver.Resumer].
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	if err := p.Validate(); err != nil {
		return driver.PostponeResult{}, err
	}

	return updateRecord(ctx, s, recordIDOf(p.Key), func(seen *snapshot) (updatePlan[driver.PostponeResult], error) {
		return planFromRule(seen, record.Postpone(seen.Record, &p, seen.clock)), nil
	})
}
