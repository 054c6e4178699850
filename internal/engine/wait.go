package engine

import (
	"context"
	"reflect"
	"sync"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
	"github.com/idem-go/idem/internal/wait"
)

const (
	// While another process runs the key, the call asks the store again after a pause. The first
	// pause is firstPause. Each later pause is 50% longer, up to longestPause.
	firstPause   = 10 * time.Millisecond
	longestPause = 100 * time.Millisecond

	// firstAnswer is how long a follower waits for the store's first reply to its leader (see
	// progress). WithWait can extend this time.
	firstAnswer = time.Second

	// retryAfter is the default RetryAfter, used when the engine cannot tell how long the key will
	// stay busy.
	retryAfter = time.Second
)

// waiting says how long a call waits for another one that is running its key.
type waiting struct {
	until    time.Time // zero: the call does not wait
	notified bool      // NoticeWaiting has been sent
}

// keepWaiting reports whether the call should wait and ask the store again.
func (w *waiting) keepWaiting(c *Call, record *driver.ClaimResult) bool {
	return record.Decision == driver.DecisionInFlight && !w.until.IsZero() &&
		driver.SameFingerprint(record.Fingerprint, c.Fingerprint) && time.Now().Before(w.until)
}

// notify tells the task once that the call waits.
func (w *waiting) notify(ctx context.Context, c *Call, record *driver.ClaimResult) {
	if !w.notified {
		w.notified = true
		c.Task.Notify(ctx, Notice{Kind: NoticeWaiting, Fence: record.Fence, Attempt: record.Attempt, Owner: record.Owner})
	}
}

// sleep pauses a leader between two claims, while the call that record describes runs the key. It returns false if ctx
// has ended.
func (e *Engine) sleep(ctx context.Context, c *Call, own *inflight.Work[progress], record driver.ClaimResult, w *waiting, pause time.Duration) bool {
	w.notify(ctx, c, &record)
	e.calls.Report(own, progress{record: &record})

	shortest, leave := e.joinWaiters()
	defer leave()
	return wait.Sleep(ctx, nextPause(max(pause, shortest), &record, w.until))
}

// nextPause returns how long to wait before the store is asked again. The pause ends at the latest
// when the wait of the call is over, or when the lease of the other call expires.
func nextPause(pause time.Duration, record *driver.ClaimResult, deadline time.Time) time.Duration {
	pause = min(wait.Jitter(pause), time.Until(deadline))
	if record.LeaseLeft > 0 {
		pause = min(pause, record.LeaseLeft+time.Millisecond)
	}
	return pause
}

// endedWaiting returns the problem of a call whose context has ended while another call was running
// the key. record describes the other call. It may be nil.
func endedWaiting(ctx context.Context, record *driver.ClaimResult) *Problem {
	p := contextEnded(ctx, InProgress, "the context ended while waiting")
	if record != nil {
		p.Record = *record
	}
	return p
}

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
