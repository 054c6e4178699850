package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
)

// Execute runs the task for the key, or returns the outcome that the key has already.
func (e *Engine) Execute(ctx context.Context, c *Call) (Answer, error) {
	leave := e.beginSimulatedCall(ctx)
	defer leave()
	ctx = e.withDriverContextValues(ctx)

	a, err := e.execute(ctx, c)
	a.commitHooks.commit()           // after execute, so that duplicates do not wait for the hooks
	if p, ok := err.(*Problem); ok { //nolint:errorlint // a wrapped problem belongs to another call
		err = c.Task.Error(p)
	}
	return a, err
}

// execute finds the answer in the cache, gets it from another call of the key in this process, or asks the store.
func (e *Engine) execute(ctx context.Context, c *Call) (Answer, error) {
	if ctx.Err() != nil {
		return Answer{}, contextEndedProblem(ctx, StoreFailed, "the context was done before the call began")
	}
	if e.cache != nil {
		if record, ok := e.cache.Get(c.Key); ok {
			return Answer{Record: record, Recorded: true}, nil
		}
	}
	var w duplicateWait
	if c.Settings.Wait > 0 {
		w.until = time.Now().Add(c.Settings.Wait)
	}
	if e.transactor != nil && inTransaction(ctx) {
		// The call sees uncommitted changes of the transaction, so it must not share its answer.
		return e.executeAsLeader(ctx, c, nil, driver.ClaimResult{}, &w)
	}
	var last driver.ClaimResult
	for !e.tenantRouting.Varies() {
		flight := new(inflight.Work[leaderState])
		leader := e.inFlight.Join(c.Key, flight)
		if leader == nil {
			return e.executeAsLeader(ctx, c, flight, last, &w)
		}
		a, done, err := e.waitForLeader(ctx, c, leader, &w)
		if done {
			return a, err
		}
		last = a.Record
	}
	// Another call of the key may belong to another tenant, so only the store can tell which calls are duplicates.
	return e.executeAsLeader(ctx, c, nil, driver.ClaimResult{}, &w)
}

// executeAsLeader claims the key, and runs the function if the claim is granted. While another call runs the key, it repeats the
// claim until this call's wait is over. At its end, it reports its answer to the followers of flight, which is nil if the call
// shares no answer. last is the store's latest reply to the previous leader, if there was one.
func (e *Engine) executeAsLeader(
	ctx context.Context, c *Call, flight *inflight.Work[leaderState], last driver.ClaimResult, w *duplicateWait,
) (a Answer, err error) {
	if flight != nil {
		defer func() { // after a panic, a and err are zero, so the followers ask the store
			e.inFlight.Leave(c.Key, flight, func() leaderState { return e.finalLeaderState(ctx, c, a, err) })
		}()
	}

	pause := firstPollInterval
	if last.Decision != 0 {
		pause = maxPollInterval
	}
	for {
		if w.keepWaiting(c, &last) {
			if !e.sleepBetweenClaims(ctx, c, flight, last, w, pause) {
				return Answer{Record: last}, waitCancelledProblem(ctx, &last)
			}
			pause = min(pause*3/2, maxPollInterval)
		}

		var answer Answer
		if e.transactor != nil {
			answer, err = e.executeInTransaction(ctx, c, flight)
		} else {
			answer, err = e.executeWithLease(ctx, c, flight)
		}
		if err != nil || answer.Ran || !w.keepWaiting(c, &answer.Record) {
			return answer, err
		}
		last = answer.Record
	}
}
