package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// A dead letter is a job whose failure is stored. A person may need days to get to it, but a daily job
// needs its key back after one. The store therefore keeps it for [traits.DeadLetterRetention], and its
// [LastFailure] says for how much of that time a new job may replace it.

// prepareDeadLetter copies a job's input before p overwrites it, and extends p unless the function
// chose a retention. If it returns false, the job has to stay unfinished, because its record holds the
// only copy.
func (e *Engine) prepareDeadLetter(ctx context.Context, c *Call, granted *driver.ClaimResult, p *driver.CompleteParams, isChosen bool) bool {
	letter := LastFailure{Fence: granted.Fence, Input: granted.Input}
	if c.Settings.ExtendFailures && !isChosen {
		keyTaken := Sum(p.Retention, p.Tombstone)
		letter.Extension = max(traits.DeadLetterRetention-keyTaken, 0)
		p.Retention = traits.DeadLetterRetention
		if p.Tombstone != driver.RetainForever {
			p.Tombstone = max(keyTaken-traits.DeadLetterRetention, 0)
		}
	}

	life := p.Retention
	if life != driver.RetainForever {
		// The failure is stored a little later, and the input must not expire first.
		life = Sum(life, c.Settings.LeaseTTL)
	}
	err := e.WriteLastFailure(ctx, c.Key, &letter, life)
	if err != nil {
		err = fmt.Errorf("could not save the dead letter's input, so the job will run again: %w", err)
		c.Reporter.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: granted.Fence, Attempt: granted.Attempt, Err: err})
	}
	return err == nil
}

// MayBeExtendedDeadLetter rules out most records without a request. It leaves hours of room for
// clocks that disagree.
func MayBeExtendedDeadLetter(job *driver.ClaimResult) bool {
	const minAge = StepRetention / 2
	if job.Decision != driver.DecisionCompleted || job.LifeLeft > traits.DeadLetterRetention-minAge {
		return false
	}
	return time.Since(job.CompletedAt) > minAge || job.DecidedAt.Sub(job.CompletedAt) > minAge
}

// FreeKeyOfDeadLetter deletes a job and its input if it's a dead letter that's kept only for operators.
// A SQL store does that in ctx's transaction. mayBeFree is false if the record still has a right to
// its key.
func (e *Engine) FreeKeyOfDeadLetter(ctx context.Context, key driver.Key, job *driver.ClaimResult) (mayBeFree bool, _ error) {
	ctx = traits.WithLockedReads(ctx)
	note, err := e.Inspect(ctx, LastFailureKey(key))
	letter, ok := decodeLastFailure(note.Record.Outcome)
	switch {
	case err != nil:
		return false, err
	case !ok || letter.Fence != job.Fence: // another call may have just replaced it
		return true, nil
	case letter.Extension == 0 || job.LifeLeft > letter.Extension:
		return false, nil
	}

	// The fences protect a job that was resent or replaced in the meantime.
	forget := driver.ResolveParams{Key: key, Fence: job.Fence, From: driver.StateCompleted, Action: driver.ResolveForget, Format: RecordFormat}
	if res, err := Resolve(ctx, e.fullDriver, forget); err != nil || !res.Applied {
		return true, err
	}
	forget.Key, forget.Fence = LastFailureKey(key), note.Record.Fence
	_, err = Resolve(ctx, e.fullDriver, forget)
	return true, err
}
