package engine

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/inflight"
	"github.com/idem-go/idem/internal/engine/lease"
)

// runClaimed runs the function, because the claim was granted. Then it stores the outcome or releases the key.
func (e *Engine) runClaimed(
	ctx context.Context, c *Call, own *inflight.Work[progress], claim *driver.ClaimParams, granted *driver.ClaimResult, leaseEnd time.Time,
) (a Answer, err error) {
	a.Record = *granted
	run := e.newRun(ctx, c, granted)
	end := runEnd{ending: NotStarted}
	if claim.Over != 0 {
		end.ending = NotResolved
	}
	defer func() { // runs even after a panic or runtime.Goexit
		a = e.settle(ctx, c, claim, end, run.stop().halfDone, a)
		a.NoEffect = a.Ran && end.ending == NotStarted
		run.wait()
		if end.ending == FailedInDoubt {
			a, err = e.leaveToCaller(ctx, c, a, err)
		}
	}()

	if c.Generation != 0 && granted.Generation != c.Generation {
		return a, &Problem{Reason: StoreFailed, Detail: "the record was deleted or has expired since Resume found it"}
	}
	if c.Scheduled != nil && !bytes.Equal(granted.Input, c.Scheduled) {
		return a, ErrNotScheduled
	}
	if granted.TookOver && claim.Over == 0 && granted.Attempt != 1 { // before its first run, a key had no owner
		c.Task.Notify(ctx, Notice{Kind: NoticeTakeover, Fence: granted.Fence, Attempt: granted.Attempt})
	}
	if ctx.Err() != nil {
		return a, contextEnded(ctx, StoreFailed, "the context ended before the function ran")
	}
	if leaseEnd, err = e.renewIfShort(ctx, claim, leaseEnd); err != nil {
		return a, err
	}
	e.calls.Report(own, progress{run: run})
	run.holds(claim.Token, leaseEnd)

	if claim.Over != 0 {
		end, err = run.reconcile()
		if err != nil || end.ending == Resolved {
			return a, err
		}
	}
	if c.Step != nil && !FromContext(ctx).mayBeginStep(granted.ClaimedAt) {
		return a, &Problem{Reason: OutcomeUnknown, Final: true, Detail: fmt.Sprintf(stepExpired, c.Step.Name)}
	}

	a.Ran = true
	verdict := NoAnswer // unless the function returns
	defer func() { end = run.end(verdict, err) }()
	if err = c.Task.Run(run); err == nil {
		verdict = Success
	} else {
		verdict = c.Task.Judge(run, err)
	}
	return a, err
}

const stepExpired = "the step %q may have finished more than two days ago, and the store did not keep the steps of this key: " +
	"finish the request by hand and call Operation.Resolve, or call Operation.Forget to run all steps again"

// unprotected runs the function without a claim, because the store has failed and the call has WithFailOpen. Duplicates
// can run at the same time.
func (e *Engine) unprotected(ctx context.Context, c *Call, own *inflight.Work[progress], problem *Problem) (Answer, error) {
	c.Task.Notify(ctx, Notice{Kind: NoticeFailedOpen, Err: c.Task.Error(problem)})
	run := e.newRun(ctx, c, &driver.ClaimResult{})
	e.calls.Report(own, progress{run: run})
	defer run.stop()
	limit := time.AfterFunc(c.Settings.MaxLease, func() { run.lose(lease.ErrMaxLease) })
	defer limit.Stop()
	return Answer{Ran: true}, c.Task.Run(run)
}
