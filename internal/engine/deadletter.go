package engine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// A dead letter is a job whose failure is stored. A person may need days to get to it, but a daily job
// needs its key back after one. The store therefore keeps it for [traits.DeadLetterRetention], and its
// [LastFailure] says for how much of that time a new job may replace it.

// prepareDeadLetter copies a job's input before p overwrites it, and extends p unless the program chose a
// retention. isChosen means that the function chose one with Attempt.Retain. If prepareDeadLetter returns
// false, the job has to stay unfinished, because its record holds the only copy.
func (e *Engine) prepareDeadLetter(ctx context.Context, c *Execution, granted *driver.ClaimResult, p *driver.CompleteParams, isChosen bool) bool {
	letter := LastFailure{Fence: granted.Fence, Input: granted.Input}
	if !isChosen && c.Settings.extendsDeadLetters() {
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

func (s *Settings) extendsDeadLetters() bool { return !s.HasRetention && s.FailureRetention == 0 }

// DeadLetterLife returns how long the run's job could be sent again if the run failed permanently now.
func (r *Run) DeadLetterLife() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state.retention == 0 && r.Settings.extendsDeadLetters() {
		return traits.DeadLetterRetention
	}
	return min(cmp.Or(r.state.retention, r.Settings.FailureRetention, r.Settings.Retention), century)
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

// ReplaceDeadLetter continues [Engine.Schedule], which found the record job. If that's a dead letter
// that's kept only for operators, it deletes it along with its input, and schedules c in its place.
// It returns the record that then counts.
func (e *Engine) ReplaceDeadLetter(
	ctx context.Context, c *Execution, job *driver.ClaimResult, isSameRequest func(fingerprint []byte) bool,
) (driver.ClaimResult, error) {
	inTx := traits.AsPartOfTransaction(ctx)
	note, err := e.Inspect(inTx, LastFailureKey(c.Key))
	letter, ok := decodeLastFailure(note.Record.Outcome)
	isDeleted := false
	switch {
	case err != nil:
	case !ok || letter.Fence != job.Fence: // another call may have just replaced it, so look again
	case letter.Extension == 0 || job.LifeLeft > letter.Extension:
		return *job, nil
	default:
		isDeleted, err = e.deleteDeadLetter(inTx, c.Key, job.Fence, note.Record.Fence)
	}
	if err != nil {
		return *job, c.Reporter.Error(StoreProblem(ctx, err))
	}

	_, record, err := e.Schedule(ctx, c, isSameRequest)
	// A driver may delete outside the transaction, whose snapshot then still has the dead letter.
	if err == nil && isDeleted && record.Decision == driver.DecisionCompleted && record.Fence == job.Fence {
		err = c.Reporter.Error(&Problem{Reason: StoreFailed, Detail: "the job's key just became free, so run the transaction again"})
	}
	return record, err
}

// deleteDeadLetter uses the fences to leave alone a job that was resent or replaced in the meantime.
func (e *Engine) deleteDeadLetter(ctx context.Context, key driver.Key, jobFence, noteFence int64) (isDeleted bool, _ error) {
	forget := driver.ResolveParams{Key: key, Fence: jobFence, From: driver.StateCompleted, Action: driver.ResolveForget, Format: RecordFormat}
	if res, err := Resolve(ctx, e.fullDriver, forget); err != nil || !res.Applied {
		return false, err
	}
	forget.Key, forget.Fence = LastFailureKey(key), noteFence
	_, err := Resolve(ctx, e.fullDriver, forget)
	return true, err
}
