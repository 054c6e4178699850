package engine

import (
	"time"

	"github.com/idem-go/idem/driver"
)

const (
	// LocalCacheAge is how long an outcome is returned from memory after the store
	// was asked for it.
	LocalCacheAge = time.Minute

	maxCached = 16 << 10 // the largest outcome that is kept in memory, in bytes
)

// cacheMark is the state of the cache just before the store was asked for a record. It keeps the
// record out of the cache if [Engine.Forget] was called during the request.
type cacheMark struct {
	at      time.Time
	version int64
}

// markCache returns the state of the cache now. Call it before the store is asked.
func (e *Engine) markCache() cacheMark {
	if e.cache == nil {
		return cacheMark{}
	}
	return cacheMark{at: time.Now(), version: e.cache.Version()}
}

// remember keeps the record in memory if it has an outcome. The mark must have
// been taken with markCache before the record was requested from the store.
func (e *Engine) remember(key driver.Key, record *driver.ClaimResult, asked cacheMark) {
	if e.cache == nil || record.Decision != driver.DecisionCompleted || len(record.Outcome) > maxCached {
		return
	}
	e.cache.Put(key, *record, asked.at.Add(min(record.LifeLeft, LocalCacheAge)), asked.version)
}
