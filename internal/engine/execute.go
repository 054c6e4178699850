package engine

import (
	"context"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
	"github.com/idem-go/idem/internal/wait"
)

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

// leadOthers calls lead, and then reports the answer to the followers.
func (e *Engine) leadOthers(
	ctx context.Context, c *Call, own *inflight.Work[progress], last driver.ClaimResult, w *waiting,
) (a Answer, err error) {
	defer func() {
		e.calls.Leave(c.Key, own, func() progress { return e.lastProgress(ctx, c, a, err) })
	}()
	return e.lead(ctx, c, own, last, w)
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
			a, err = e.executeInTransaction(ctx, c, own)
		} else {
			a, err = e.executeWithLease(ctx, c, own)
		}
		if err != nil || a.Ran || !w.keepWaiting(c, &a.Record) {
			return a, err
		}
	}
}
