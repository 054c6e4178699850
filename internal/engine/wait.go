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
	// pause is firstPollInterval. Each later pause is 50% longer, up to maxPollInterval.
	firstPollInterval = 10 * time.Millisecond
	maxPollInterval   = 100 * time.Millisecond

	// leaderReplyTimeout is how long a follower waits for the store's first reply to its leader; see [leaderState]. WithWait can
	// extend this time.
	leaderReplyTimeout = time.Second

	// defaultRetryAfter is the default RetryAfter, used when the engine cannot tell how long the key will
	// stay busy.
	defaultRetryAfter = time.Second
)

// duplicateWait says how long a call waits for another call that is running its key.
type duplicateWait struct {
	until    time.Time // zero: the call does not wait
	notified bool      // NoticeWaiting has been sent
}

// keepWaiting reports whether the call should wait and ask the store again.
func (w *duplicateWait) keepWaiting(c *Call, record *driver.ClaimResult) bool {
	return record.Decision == driver.DecisionInFlight && !w.until.IsZero() &&
		driver.SameFingerprint(record.Fingerprint, c.Fingerprint) && time.Now().Before(w.until)
}

// notifyOnce tells the task once that the call waits.
func (w *duplicateWait) notifyOnce(ctx context.Context, c *Call, record *driver.ClaimResult) {
	if !w.notified {
		w.notified = true
		c.Task.Notify(ctx, Notice{Kind: NoticeWaiting, Fence: record.Fence, Attempt: record.Attempt, Owner: record.Owner})
	}
}

// sleepBetweenClaims pauses a leader between two claims, while the call that record describes runs the key. It returns false if ctx
// has ended.
func (e *Engine) sleepBetweenClaims(
	ctx context.Context, c *Call, flight *inflight.Work[leaderState], record driver.ClaimResult, w *duplicateWait, pause time.Duration,
) bool {
	w.notifyOnce(ctx, c, &record)
	e.inFlight.Report(flight, leaderState{record: &record})

	shortest, leave := e.registerPoller()
	defer leave()
	return wait.Sleep(ctx, nextPollDelay(max(pause, shortest), &record, w.until))
}

// nextPollDelay returns how long to wait before the store is asked again. The pause ends at the latest
// when the wait of the call is over, or when the lease of the other call expires.
func nextPollDelay(pause time.Duration, record *driver.ClaimResult, deadline time.Time) time.Duration {
	pause = min(wait.Jitter(pause), time.Until(deadline))
	if record.LeaseLeft > 0 {
		pause = min(pause, record.LeaseLeft+time.Millisecond)
	}
	return pause
}

// waitCancelledProblem returns the problem of a call whose context has ended while another call was running
// the key. record describes the other call. It may be nil.
func waitCancelledProblem(ctx context.Context, record *driver.ClaimResult) *Problem {
	p := contextEndedProblem(ctx, InProgress, "stopped waiting")
	if record != nil {
		p.Record = *record
	}
	return p
}

const (
	// pollIntervalPerWaiter limits the waiters of a store to about 500 polls a second in total.
	pollIntervalPerWaiter = 2 * time.Millisecond

	// maxThrottledPollInterval limits how late a waiter learns of an outcome, even if the polls then exceed that rate.
	maxThrottledPollInterval = 2 * time.Second
)

// pollersByStore counts the calls that sleep between two polls, for each store that has any. It is global because operations share
// nothing but their store.
var pollersByStore = struct { //nolint:gochecknoglobals // see above
	mu sync.Mutex

	count map[any]int
}{count: make(map[any]int)}

// registerPoller counts a call as a poller until it calls leave. It returns the shortest poll interval with which all pollers
// together do not overload the store.
func (e *Engine) registerPoller() (pause time.Duration, leave func()) {
	var store any = e.baseDriver
	if reflect.TypeOf(store).Kind() != reflect.Pointer {
		store = e // the driver has no identity, so the operation gets its own budget
	}

	pollersByStore.mu.Lock()
	defer pollersByStore.mu.Unlock()
	pollersByStore.count[store]++
	pause = min(time.Duration(pollersByStore.count[store])*pollIntervalPerWaiter, maxThrottledPollInterval)

	return pause, func() {
		pollersByStore.mu.Lock()
		defer pollersByStore.mu.Unlock()
		pollersByStore.count[store]--
		if pollersByStore.count[store] == 0 {
			delete(pollersByStore.count, store)
		}
	}
}
