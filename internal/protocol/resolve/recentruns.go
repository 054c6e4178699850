package resolve

import (
	"sync"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
)

// RecentRuns holds what this process knows about an operation's recent runs that the store doesn't.
// A [Target] uses it to reject mistakes. It's safe for concurrent use.
type RecentRuns struct {
	resultTypes recentRunCache[*outcome.Type] // for recent runs that ended without an outcome
}

// AddResultType remembers the result type of a run that ended without an outcome.
func (r *RecentRuns) AddResultType(key driver.Key, fence int64, t *outcome.Type) {
	r.resultTypes.put(runID{key, fence}, t)
}

// runID identifies a run of a key.
type runID struct {
	key   driver.Key
	fence int64
}

// recentRunCacheSize is the minimum number of runs that a [recentRunCache] remembers. It holds up
// to twice as many.
const recentRunCacheSize = 1024

// recentRunCache holds a value for each of the latest runs. It's safe for concurrent use.
type recentRunCache[V any] struct {
	mu           sync.Mutex
	newer, older map[runID]V
}

func (r *recentRunCache[V]) put(id runID, v V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == recentRunCacheSize {
		r.older = r.newer
		r.newer = make(map[runID]V)
	}
	r.newer[id] = v
}

// get returns the zero value for a run that is not remembered.
func (r *recentRunCache[V]) get(id runID) V {
	r.mu.Lock()
	defer r.mu.Unlock()
	if v, ok := r.newer[id]; ok {
		return v
	}
	return r.older[id]
}
