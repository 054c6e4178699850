package call

import (
	"context"
	"fmt"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
)

func (c *Call) isJob() bool { return c.Wrapped != nil && c.Config.KeepInput }

// judgeJob adds a job's own rules to the verdict on its failure.
func (c *Call) judgeJob(ctx context.Context, verdict engine.Verdict, err error) engine.Verdict {
	run := engine.FromContext(ctx)
	if verdict == engine.NotPermanent && c.onlyPassesOnDecline(ctx, err) {
		verdict = engine.DeclaredPermanent
	}
	stepsOf(run).rememberDeferred(ctx)
	if verdict == engine.NotPermanent {
		stepsOf(run).noteWaitOfJob(err)
		return verdict
	}

	if m, ok := memoryOf(run); ok && !run.StoresNothing() {
		if err := m.KeepForDeadLetter(context.WithoutCancel(ctx)); err != nil {
			err = fmt.Errorf("could not keep the results of the dead letter's nested calls, so the job will run again: %w", err)
			c.Notify(ctx, engine.Notice{Kind: engine.NoticeNotRecorded, Fence: run.Fence, Attempt: run.Attempt, Err: err})
			return engine.NotPermanent
		}
	}
	return verdict
}

// onlyPassesOnDecline reports whether the job did nothing but call one UntilDone function, and returned its
// stored failure, which every later run would receive too.
//
// A job with other steps or calls may be a saga that didn't recognize the failure, and so has yet to undo its
// work. It stays unfinished, so that a corrected deployment finishes it.
func (c *Call) onlyPassesOnDecline(ctx context.Context, err error) bool {
	c.steps.mu.Lock()
	decline, isAlone := c.Wrapped.nested.decline, c.Wrapped.nested.count == 1 && len(c.steps.started) == 0
	c.steps.mu.Unlock()
	return isAlone && decline != nil && c.Classifier().DeclaredKind(ctx, err) == driver.KindUnknown &&
		hasOnly(err, func(part error) bool { return failure.Same(part, decline) })
}
