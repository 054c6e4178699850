package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
	"github.com/idem-go/idem/internal/wait"
)

// leaderState is what a leader has reported to its followers. Among concurrent calls of a key in this
// process, the first is the leader and asks the store. The others are followers and wait for its
// answer.
type leaderState struct {
	run     *Run                // the run of the function; nil: the leader does not run it now
	record  *driver.ClaimResult // the last reply of the store; nil: there is none yet
	problem *Problem            // the failure of the store; nil: it has not failed
}

// recordForFollowers returns the record that followers get, or nil if the store has not replied yet.
func (p leaderState) recordForFollowers() *driver.ClaimResult {
	if p.run == nil {
		return p.record
	}
	record := driver.ClaimResult{
		Decision: driver.DecisionInFlight, Owner: p.run.Owner, Fingerprint: p.run.Fingerprint, ClaimedAt: p.run.ClaimedAt,
		Fence: p.run.Fence, Attempt: p.run.Attempt,
	}
	if p.run.engine.transactor == nil { // a transaction has no lease
		record.LeaseLeft = p.run.Settings.LeaseTTL
	}
	return &record
}

// exceededMaxLease reports whether the function of the leader has run for longer than WithMaxLease allows.
func (p leaderState) exceededMaxLease() bool {
	return p.run != nil && !p.run.maxLeaseDeadline.IsZero() && !time.Now().Before(p.run.maxLeaseDeadline)
}

// capAtRunDeadline returns end, or the deadline of the leader's function if that is earlier.
func (p leaderState) capAtRunDeadline(end time.Time) time.Time {
	if p.run != nil && !p.run.maxLeaseDeadline.IsZero() && p.run.maxLeaseDeadline.Before(end) {
		return p.run.maxLeaseDeadline
	}
	return end
}

// waitForLeader waits for the leader, which is another call of the key in this process, and returns the
// answer that the leader received. If done is false, the leader ended without an answer that this
// call can use. This call then has to ask the store. a.Record is the last record that the leader
// saw, if any.
func (e *Engine) waitForLeader(ctx context.Context, c *Call, leader *inflight.Work[leaderState], w *duplicateWait) (a Answer, done bool, err error) {
	deadline := w.until
	if soon := time.Now().Add(leaderReplyTimeout); deadline.Before(soon) {
		deadline = soon
	}
	for {
		state, finished, changed := e.inFlight.Watch(leader)
		if e.tenantRouting.Varies() { // the leader's request has shown that calls may belong to different tenants
			return a, false, nil
		}
		if state.exceededMaxLease() {
			e.inFlight.Abandon(c.Key, leader)
			return a, false, nil
		}
		record := state.recordForFollowers()
		switch {
		case finished && state.problem != nil && !c.Settings.FailOpen:
			problem := *state.problem
			return a, true, &problem
		case finished && record == nil:
			return a, false, nil
		case record != nil && !w.keepWaiting(c, record):
			a = Answer{Record: *record, Recorded: record.Decision == driver.DecisionCompleted}
			return a, !e.shouldReconcile(c, record), nil
		case finished:
			return Answer{Record: *record}, false, nil
		case record == nil:
			if !wait.For(ctx, changed, time.Until(deadline)) && ctx.Err() == nil {
				return a, true, &Problem{Reason: InProgress, RetryAfter: defaultRetryAfter, Detail: "another call in this process is waiting for the store"}
			}
		default:
			w.notifyOnce(ctx, c, record)
			wait.For(ctx, changed, time.Until(state.capAtRunDeadline(w.until)))
		}
		if ctx.Err() != nil {
			return a, true, waitCancelledProblem(ctx, record)
		}
	}
}

// finalLeaderState returns what the followers get when their leader has ended with the answer a and the error err. It returns the
// zero leaderState if the followers have to ask the store themselves.
func (e *Engine) finalLeaderState(ctx context.Context, c *Call, a Answer, err error) leaderState {
	problem, failed := err.(*Problem) //nolint:errorlint // a wrapped problem belongs to another call
	switch {
	case failed && problem.Reason == StoreFailed && ctx.Err() == nil && a.Record.Decision != driver.DecisionClaimed:
		return leaderState{problem: problem}
	case a.Record.Decision == 0, a.Record.Decision == driver.DecisionClaimed,
		a.Record.Decision == driver.DecisionCompleted && !a.Recorded:
		return leaderState{}
	case a.Record.Decision == driver.DecisionInFlight && !driver.SameFingerprint(a.Record.Fingerprint, c.Fingerprint):
		return leaderState{} // a follower with the fingerprint of the record may be granted the key
	}
	return leaderState{record: &a.Record}
}
