package engine

import (
	"reflect"
	"sync"
	"time"
)

const (
	// pausePerWaiter limits the waiters of a store to about 500 polls a second in total.
	pausePerWaiter = 2 * time.Millisecond

	// longestCrowdedPause limits how late a waiter learns of an outcome, even if that exceeds the budget.
	longestCrowdedPause = 2 * time.Second
)

// waiters counts the calls that pause between two polls, for each store that has any. It is global
// because operations share nothing but their store.
var waiters = struct { //nolint:gochecknoglobals // see above
	mu sync.Mutex

	count map[any]int
}{count: make(map[any]int)}

// joinWaiters counts a call as a waiter until it calls leave. It returns the shortest pause with
// which the waiters do not crowd out the store's other work.
func (e *Engine) joinWaiters() (pause time.Duration, leave func()) {
	var store any = e.base
	if reflect.TypeOf(store).Kind() != reflect.Pointer {
		store = e // the driver has no identity, so the operation gets its own budget
	}

	waiters.mu.Lock()
	defer waiters.mu.Unlock()
	waiters.count[store]++
	pause = min(time.Duration(waiters.count[store])*pausePerWaiter, longestCrowdedPause)

	return pause, func() {
		waiters.mu.Lock()
		defer waiters.mu.Unlock()
		waiters.count[store]--
		if waiters.count[store] == 0 {
			delete(waiters.count, store)
		}
	}
}
