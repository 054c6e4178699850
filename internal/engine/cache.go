package engine

import (
	"time"

	"github.com/idem-go/idem/driver"
)

const (
	// LocalCacheAge is how long an outcome is returned from memory after the store
	// was asked for it.
	LocalCacheAge = time.Minute

	maxCachedOutcomeSize = 16 << 10 // the largest outcome that is kept in memory, in bytes
)

// cacheSnapshot is the state of the cache just before the store was asked for a record. It keeps the
// record out of the cache if [Engine.Forget] was called during the request.
type cacheSnapshot struct {
	at      time.Time
	version int64
}

// snapshotCache returns the state of the cache now. Call it before the store is asked.
func (e *Engine) snapshotCache() cacheSnapshot {
	if e.cache == nil {
		return cacheSnapshot{}
	}
	return cacheSnapshot{at: time.Now(), version: e.cache.Version()}
}

// cacheOutcome keeps the record in memory if it has an outcome. The snapshot must have been taken with snapshotCache before the
// record was requested from the store.
func (e *Engine) cacheOutcome(key driver.Key, record *driver.ClaimResult, snapshot cacheSnapshot) {
	if e.cache == nil || record.Decision != driver.DecisionCompleted || len(record.Outcome) > maxCachedOutcomeSize {
		return
	}
	e.cache.Put(key, *record, snapshot.at.Add(min(record.LifeLeft, LocalCacheAge)), snapshot.version)
}
