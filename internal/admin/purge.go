package admin

import (
	"context"
	"sync/atomic"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/parallel"
	"github.com/idem-go/idem/internal/engine"
)

// purgeBatchSize is how many records are deleted at a time, so that other writers do not wait long.
const purgeBatchSize = 1000

// Purge deletes all expired records, erases expired outcomes from records with a tombstone, and
// returns both counts. It works in batches, and calls progress with each batch's size.
func (s *Store) Purge(ctx context.Context, progress func(records int)) (total driver.PurgeResult, err error) {
	for {
		res, err := s.driver.Purger.Purge(ctx, driver.PurgeParams{Limit: purgeBatchSize})
		if err != nil {
			return total, err
		}
		total.Purged += res.Purged
		total.Erased += res.Erased
		progress(res.Purged + res.Erased)
		if res.Purged < purgeBatchSize && res.Erased < purgeBatchSize {
			return total, nil
		}
	}
}

// EraseTombstones reads every record, erases the outcome from each one that's in its tombstone
// period, and returns how many there were. Unlike [Store.Purge], it also finds outcomes that
// earlier versions stored.
func (s *Store) EraseTombstones(ctx context.Context, progress func(records int)) (tombstones int, err error) {
	for page := (driver.ListParams{State: driver.StateExpired, Limit: purgeBatchSize, MaxOutcome: 1}); ; {
		listed, err := s.driver.Lister.List(ctx, page)
		if err != nil {
			return tombstones, err
		}
		erased, err := eraseOutcomes(ctx, s.driver.Resolver, listed.Records)
		tombstones += erased
		progress(erased)
		if err != nil {
			return tombstones, err
		}
		if listed.Next == "" {
			return tombstones, nil
		}
		page.After = listed.Next
	}
}

// eraseOutcomes sends no more requests once one fails, and returns how many succeeded.
func eraseOutcomes(ctx context.Context, r driver.Resolver, records []driver.Record) (int, error) {
	var erased atomic.Int64
	var failure atomic.Pointer[error]
	parallel.Each(len(records), maxConcurrentChanges, func(i int) {
		if failure.Load() != nil {
			return
		}
		p := driver.ResolveParams{Key: records[i].Key, Action: driver.ResolveErase, Format: engine.RecordFormat}
		if _, err := r.Resolve(ctx, p); err != nil {
			failure.CompareAndSwap(nil, &err)
			return
		}
		erased.Add(1)
	})
	if err := failure.Load(); err != nil {
		return int(erased.Load()), *err
	}
	return int(erased.Load()), nil
}
