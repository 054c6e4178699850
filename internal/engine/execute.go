package engine

import (
	"context"
	"fmt"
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

// progress is what a leader has reported to its followers. Among concurrent calls of a key in this
// process, the first is the leader and asks the store. The others are followers and wait for its
// answer.
type progress struct {
	run     *Run                // the run of the function; nil: the leader does not run it now
	record  *driver.ClaimResult // the last reply of the store; nil: there is none yet
	problem *Problem            // the failure of the store; nil: it has not failed
}

// answer returns the record that followers get, or nil if the store has not replied yet.
func (p progress) answer() *driver.ClaimResult {
	if p.run == nil {
		return p.record
	}
	record := driver.ClaimResult{
		Decision: driver.DecisionInFlight, Owner: p.run.Owner, Fingerprint: p.run.Fingerprint, ClaimedAt: p.run.ClaimedAt,
		Fence: p.run.Fence, Attempt: p.run.Attempt,
	}
	if p.run.engine.tx == nil { // a transaction has no lease
		record.LeaseLeft = p.run.Settings.LeaseTTL
	}
	return &record
}

// hangs reports whether the function of the leader has run for longer than WithMaxLease allows.
func (p progress) hangs() bool {
	return p.run != nil && !p.run.deadline.IsZero() && !time.Now().Before(p.run.deadline)
}

// waitUntil returns end, or the deadline of the leader's function if that is earlier.
func (p progress) waitUntil(end time.Time) time.Time {
	if p.run != nil && !p.run.deadline.IsZero() && p.run.deadline.Before(end) {
		return p.run.deadline
	}
	return end
}

// Execute runs the task for the key, or returns the outcome that the key has already.
func (e *Engine) Execute(ctx context.Context, c *Call) (Answer, error) {
	if e.simulation != nil {
		end := e.simulation.Begin(ctx)
		defer end()
		ctx = WithSimulation(ctx, e.simulation)
	}
	if e.finder != nil {
		ctx = e.finder.FindTransaction(ctx)
	}
	a, err := e.execute(ctx, c)
	a.after.keep()                   // only now, so that duplicates do not wait for these functions
	if p, ok := err.(*Problem); ok { //nolint:errorlint // a wrapped problem belongs to another call
		err = c.Task.Error(p)
	}
	return a, err
}

func (e *Engine) execute(ctx context.Context, c *Call) (Answer, error) {
	if ctx.Err() != nil {
		return Answer{}, contextEnded(ctx, StoreFailed, "the context ended before the call")
	}
	if e.cache != nil {
		if record, ok := e.cache.Get(c.Key); ok {
			return Answer{Record: record, Recorded: true}, nil
		}
	}
	var w waiting
	if c.Settings.Wait > 0 {
		w.until = time.Now().Add(c.Settings.Wait)
	}
	if e.tx != nil && ctx.Value(driver.TransactionKey{}) != nil {
		// The call sees uncommitted changes of the transaction, so it must not share its answer.
		return e.lead(ctx, c, nil, driver.ClaimResult{}, &w)
	}
	var last driver.ClaimResult
	for !e.place.Varies() {
		own := new(inflight.Work[progress])
		leader := e.calls.Join(c.Key, own)
		if leader == nil {
			return e.leadOthers(ctx, c, own, last, &w)
		}
		a, done, err := e.follow(ctx, c, leader, &w)
		if done {
			return a, err
		}
		last = a.Record
	}
	// Another call of the key may belong to another tenant, so only the store can tell which calls are duplicates.
	return e.lead(ctx, c, nil, driver.ClaimResult{}, &w)
}

// follow waits for the leader, which is another call of the key in this process, and returns the
// answer that the leader received. If done is false, the leader ended without an answer that this
// call can use. This call then has to ask the store. a.Record is the last record that the leader
// saw, if any.
func (e *Engine) follow(ctx context.Context, c *Call, leader *inflight.Work[progress], w *waiting) (a Answer, done bool, err error) {
	deadline := w.until
	if soon := time.Now().Add(firstAnswer); deadline.Before(soon) {
		deadline = soon
	}
	for {
		state, finished, changed := e.calls.Watch(leader)
		if e.place.Varies() { // the leader's request has shown that
			return a, false, nil
		}
		if state.hangs() {
			e.calls.Abandon(c.Key, leader)
			return a, false, nil
		}
		record := state.answer()
		switch {
		case finished && state.problem != nil && !c.Settings.FailOpen:
			problem := *state.problem
			return a, true, &problem
		case finished && record == nil:
			return a, false, nil
		case record != nil && !w.keepWaiting(c, record):
			a = Answer{Record: *record, Recorded: record.Decision == driver.DecisionCompleted}
			return a, !e.reconciles(c, record), nil
		case finished:
			return Answer{Record: *record}, false, nil
		case record == nil:
			if !wait.For(ctx, changed, time.Until(deadline)) && ctx.Err() == nil {
				return a, true, &Problem{Reason: InProgress, RetryAfter: retryAfter, Detail: "another call in this process is waiting for the store"}
			}
		default:
			w.notify(ctx, c, record)
			wait.For(ctx, changed, time.Until(state.waitUntil(w.until)))
		}
		if ctx.Err() != nil {
			return a, true, endedWaiting(ctx, record)
		}
	}
}

// leadOthers calls lead, and then reports the answer to the followers.
func (e *Engine) leadOthers(
	ctx context.Context, c *Call, own *inflight.Work[progress], last driver.ClaimResult, w *waiting,
) (a Answer, err error) {
	defer func() {
		e.calls.Leave(c.Key, own, func() progress { return e.lastProgress(ctx, c, a, err) })
	}()
	return e.lead(ctx, c, own, last, w)
}

// lastProgress returns what the followers get when their leader has ended with the answer a and the
// error err. It returns the zero progress if followers have to ask the store themselves.
func (e *Engine) lastProgress(ctx context.Context, c *Call, a Answer, err error) progress {
	problem, failed := err.(*Problem) //nolint:errorlint // a wrapped problem belongs to another call
	switch {
	case failed && problem.Reason == StoreFailed && ctx.Err() == nil && a.Record.Decision != driver.DecisionClaimed:
		return progress{problem: problem}
	case a.Record.Decision == 0, a.Record.Decision == driver.DecisionClaimed,
		a.Record.Decision == driver.DecisionCompleted && !a.Recorded:
		return progress{}
	case a.Record.Decision == driver.DecisionInFlight && !driver.SameFingerprint(a.Record.Fingerprint, c.Fingerprint):
		return progress{} // a follower with the fingerprint of the record may be granted the key
	}
	return progress{record: &a.Record}
}

// lead claims the key, and runs the function if the claim is granted. While another call runs the
// key, lead repeats the claim until this call's wait is over. The parameter last is the store's
// latest reply to the previous leader, if there was one.
func (e *Engine) lead(ctx context.Context, c *Call, own *inflight.Work[progress], last driver.ClaimResult, w *waiting) (a Answer, err error) {
	a.Record = last
	pause := firstPause
	if last.Decision != 0 {
		pause = longestPause
	}
	for {
		if w.keepWaiting(c, &a.Record) {
			w.notify(ctx, c, &a.Record)
			record := a.Record
			e.calls.Report(own, progress{record: &record})
			shortest, leave := e.joinWaiters()
			awake := wait.Sleep(ctx, nextPause(max(pause, shortest), &a.Record, w.until))
			leave()
			if !awake {
				return a, endedWaiting(ctx, &a.Record)
			}
			pause = min(pause*3/2, longestPause)
		}
		if e.tx != nil {
			a, err = e.transact(ctx, c, own)
		} else {
			a, err = e.leased(ctx, c, own)
		}
		if err != nil || a.Ran || !w.keepWaiting(c, &a.Record) {
			return a, err
		}
	}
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

// contextEnded returns the problem of a call whose context has ended.
func contextEnded(ctx context.Context, reason Reason, detail string) *Problem {
	err := ctx.Err()
	if cause := context.Cause(ctx); cause != err { //nolint:errorlint // the very value
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return &Problem{Reason: reason, Detail: detail, Err: err}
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
