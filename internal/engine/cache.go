package engine

import (
	"time"

	"github.com/idem-go/idem/driver"
)

const (
	// LocalCacheAge limits how stale a cached outcome can be, counting from when it was requested
	// from the store.
	LocalCacheAge = time.Minute

	maxCachedOutcomeSize = 16 << 10 // in bytes
)

// cacheSnapshot keeps a stale reply out of the cache. If a key is forgotten while a request is in
// flight, the reply may still contain the old outcome, and caching it would bring that outcome
// back.
type cacheSnapshot struct {
	at      time.Time
	version int64
}

// snapshotCache must be called before the request is sent.
func (e *Engine) snapshotCache() cacheSnapshot {
	if e.cache == nil {
		return cacheSnapshot{}
	}
	return cacheSnapshot{at: time.Now(), version: e.cache.Version()}
}

// cacheOutcome caches a completed record, but never for longer than the store keeps it.
func (e *Engine) cacheOutcome(key driver.Key, record *driver.ClaimResult, snapshot cacheSnapshot) {
	if e.cache == nil || record.Decision != driver.DecisionCompleted || len(record.Outcome) > maxCachedOutcomeSize {
		return
	}
	e.cache.Put(key, *record, snapshot.at.Add(min(record.LifeLeft, LocalCacheAge)), snapshot.version)
}
