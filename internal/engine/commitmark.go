package engine

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/enlist"
)

// A call with Settings.OwnTransaction is an ordinary AtLeastOnce call with one more rule. Every run
// but the first looks for the key's commit mark, a row that exists only if an earlier run's
// transaction committed. If the mark exists, the run skips the function and stores a success
// without a result. See package enlist.

// commitMarkTimeout limits the wait for an open transaction that holds the mark.
const commitMarkTimeout = 10 * time.Second

const earlierTxOpenDetail = "an earlier attempt's enlisted transaction may still be open because its process froze or lost its " +
	"connection; have the server end idle transactions; if this recurs, look for a slow store or a path that never commits or " +
	"rolls back"

// ErrCommittedWithoutResult explains the warning about a key that's completed without a result,
// because a run found an earlier run's commit mark.
var ErrCommittedWithoutResult = errors.New("the function crashed or failed after its enlisted transaction committed, so retries " +
	"receive ErrResultOmitted (response_omitted); check that the request took effect and that the code after the commit ran; " +
	"if it had no effect, " + enlistOnlyOne)

func (r *Run) commitMark() enlist.Mark {
	return enlist.Mark{Key: r.Key, Generation: r.Generation, Token: r.token, Format: RecordFormat}
}

// findEarlierCommit checks whether an earlier run committed, in which case the function must not
// run again. The ending is NotStarted if it may run.
func (r *Run) findEarlierCommit(ctx context.Context) (runResult, error) {
	if s := r.engine.simulation; s != nil {
		s.UsesOwnTransaction(r.Key, r.Generation)
	}
	r.engine.commitMarks.Prepare(ctx)
	// A key's first run has nothing to look for, so the usual call costs no extra request.
	if r.Fence == r.Generation {
		return runResult{ending: NotStarted}, nil
	}

	limited, cancel := context.WithTimeout(ctx, commitMarkTimeout)
	defer cancel()
	committed, err := r.engine.commitMarks.IsCommitted(limited, r.commitMark())
	switch {
	case err != nil && limited.Err() != nil && ctx.Err() == nil:
		return runResult{ending: NotStarted}, &Problem{Reason: StoreFailed, Detail: earlierTxOpenDetail, Err: err}
	case err != nil:
		return runResult{ending: NotStarted}, StoreProblem(ctx, err)
	case committed:
		return r.endWithoutResult(ctx), nil
	}
	return runResult{ending: NotStarted}, nil
}

// endWithoutResult completes a key that another run committed. That run left no result, so
// duplicates learn only that it committed.
func (r *Run) endWithoutResult(ctx context.Context) runResult {
	r.Reporter.Notify(ctx, Notice{LogOnly: warningCommittedWithoutResult, Fence: r.Fence, Err: ErrCommittedWithoutResult})
	return runResult{ending: Resolved, outcome: r.Origin.EncodeCommit(r.Key)}
}

// followsEnlistedCommit is findEarlierCommit for an ExactlyOnce call. While a program switches an
// operation between ExactlyOnce and Settings.OwnTransaction, another process may have run the same
// key with OwnTransaction and left a commit mark. tx carries the call's transaction.
func (e *Engine) followsEnlistedCommit(tx context.Context, c *Execution, token driver.Token, granted *driver.ClaimResult) (bool, error) {
	// Skip the lookup on a key's first attempt. An ordinary call therefore costs no extra request,
	// because a failed ExactlyOnce transaction rolls back its attempt count too. Also skip steps
	// and resumable calls, which can't have a mark.
	if e.commitMarks == nil || granted.Attempt <= 1 || c.Step != nil || len(granted.Input) > 0 {
		return false, nil
	}

	mark := enlist.Mark{Key: c.Key, Generation: granted.Generation, Token: token, Format: RecordFormat}
	committed, err := e.commitMarks.IsCommittedInTx(tx, mark)
	if committed {
		c.Reporter.Notify(tx, Notice{LogOnly: warningCommittedWithoutResult, Fence: granted.Fence, Err: ErrCommittedWithoutResult})
	}
	return committed, err
}
