package idem

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/format/outcome/envelope"
	"github.com/idem-go/idem/internal/protocol/nested"
)

// A nested call's outcome has to last as long as the enclosing key can run again. A retention that the
// program chose may end on purpose, so this file covers only the default one.

// outerMemory returns the memory of the call around ctx. ok is false if it has none, or if a
// transaction could still undo the nested call.
func (op *Operation) outerMemory(ctx context.Context) (m nested.Memory, ok bool) {
	m, ok = memoryOf(engine.FromContext(ctx))
	return m, ok && !op.engine.SeesTransaction(ctx)
}

// memoryOf returns false if run is nil or has no memory.
func memoryOf(run *engine.Run) (m nested.Memory, ok bool) {
	if run == nil || !run.CanKeepStepNotes() || run.Ended() {
		return m, false
	}
	return nested.Memory{Run: run, Format: &callOfRun(run).op.outcomeFormat}, true
}

// memoryThatOutlasts returns the memory of the call around ctx if that call can run again after c's
// outcome has expired.
func (c *call) memoryThatOutlasts(ctx context.Context) (m nested.Memory, ok bool) {
	s := c.settings
	if s.HasRetention || s.Tombstone > 0 || s.Retention != DefaultRetention {
		return m, false
	}
	if m, ok = c.op.outerMemory(ctx); !ok {
		return m, false
	}
	waitsUntilSettled := m.Run.Resumable || m.Run.Settings.ForbidsReruns()
	// Each retry extends a key, so one that has been failing for a while can outlast anything.
	return m, waitsUntilSettled || m.Run.Settings.HalfDoneRetention() > s.Retention || m.Run.KeyAge() > time.Hour
}

// recallFromOuterRun returns the enclosing key's copy of a nested outcome that may have expired.
func (c *call) recallFromOuterRun(ctx context.Context, key driver.Key) (kept nested.Copy, found bool, err error) {
	m, ok := c.op.outerMemory(ctx)
	if !ok || m.Run.Attempt < 2 || m.Run.KeyAge() < DefaultRetention-time.Hour {
		return kept, false, nil
	}
	if kept, found, err = m.Recall(ctx, key); err != nil {
		return kept, false, c.Error(engine.StoreProblem(ctx, err))
	}
	return kept, found, nil
}

// executeUnlessRemembered passes a call to the engine, unless only the enclosing key still knows that
// it succeeded.
func (c *call) executeUnlessRemembered(ctx context.Context, w anyTask) (Info, engine.Answer, error) {
	key := c.engineCall.Key
	kept, found, err := c.recallFromOuterRun(ctx, key)
	if found {
		found, err = c.lacksOwnOutcome(ctx)
	}
	switch {
	case err != nil:
		return c.info(), engine.Answer{}, err
	case found:
		return c.replayCopy(ctx, w, &kept)
	}

	info, a, err := c.callEngine(ctx, c.op.engine, w, &c.engineCall)
	if info.Replayed {
		c.renewForOuterRun(ctx, key, &a.Record)
	}
	m, outlasts := c.memoryThatOutlasts(ctx)
	switch r := &a.Record; {
	case !outlasts:
	case err == nil && a.Recorded && len(r.Outcome) > 0 && hasDefaultLife(r):
		c.remember(ctx, m, key, &nested.Copy{Fingerprint: r.Fingerprint, Outcome: r.Outcome, CompletedAt: r.CompletedAt}, r.LifeLeft)
	// Any earlier success was forgotten or corrected.
	case m.Run.Attempt > 1 && (info.Ran || info.Replayed && c.isStoredFailure(r.Outcome)):
		m.Discard(ctx, key)
	}
	return info, a, err
}

// isStoredFailure is false for a success that can't be replayed, and for an unreadable outcome.
func (c *call) isStoredFailure(stored []byte) bool {
	plain, _ := c.op.outcomeFormat.Open(c.engineCall.Key, stored)
	o, err := envelope.Parse(plain)
	return err == nil && o.Kind == envelope.Failure
}

// hasDefaultLife is false if Attempt.Retain chose another retention. FenceMemory allows for skewed clocks.
func hasDefaultLife(r *driver.ClaimResult) bool {
	return r.LifeLeft <= DefaultRetention+driver.FenceMemory && time.Since(r.CompletedAt)+r.LifeLeft+driver.FenceMemory >= DefaultRetention
}

func (c *call) remember(ctx context.Context, m nested.Memory, key driver.Key, kept *nested.Copy, lifeLeft time.Duration) {
	kept.ExpiresAt = time.Now().Add(lifeLeft)
	if err := m.Remember(ctx, key, kept); err != nil {
		c.Notify(ctx, engine.Notice{Kind: engine.NoticeNotRecorded, Err: err})
	}
}

// lacksOwnOutcome is false if the call's record will still be there for its claim. That record takes
// precedence, because an operator may have corrected it.
func (c *call) lacksOwnOutcome(ctx context.Context) (bool, error) {
	res, err := c.op.engine.Inspect(ctx, c.engineCall.Key)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return false, c.Error(engine.StoreProblem(ctx, err))
	}
	return res.Record.State != driver.StateCompleted || res.Record.LifeLeft < driver.FenceMemory, nil
}

func (c *call) replayCopy(ctx context.Context, w anyTask, kept *nested.Copy) (Info, engine.Answer, error) {
	info := c.info()
	if same, err := c.matchesFingerprint(ctx, kept.Fingerprint, c.engineCall.Fingerprint, &c.formerFingerprints); !same {
		return info, engine.Answer{}, c.failedComparisonError(err)
	}
	info.Recorded, info.Replayed, info.CompletedAt = true, true, kept.CompletedAt
	record := driver.ClaimResult{Decision: driver.DecisionCompleted, Outcome: kept.Outcome, CompletedAt: kept.CompletedAt, Format: engine.RecordFormat}
	return info, engine.Answer{Record: record, Recorded: true}, c.resultFromRecord(ctx, w, c.engineCall.Key, &record)
}

// forgetInOuterRuns lets a function that undid a nested call, and forgot its key, make it again in any
// later run. The undoing may be a nested call or a transaction itself, so it covers every call around ctx.
func forgetInOuterRuns(ctx context.Context, key driver.Key) error {
	for run := engine.FromContext(ctx); run != nil; run = engine.FromContext(run.Parent) {
		if m, ok := memoryOf(run); ok {
			if err := m.Forget(ctx, key); err != nil {
				return callOfRun(run).Error(engine.StoreProblem(ctx, err))
			}
		}
	}
	return nil
}

// identityOfJobs names a batch in the enclosing call's memory. One copy stands for all of its jobs,
// because a copy of each would undo the point of a batch. A single job keeps its key, so that Forget
// finds its copy.
func identityOfJobs[Out any](jobs []*newJob[Out]) (key driver.Key, fingerprint []byte) {
	if len(jobs) == 1 {
		return jobs[0].engineCall.Key, jobs[0].engineCall.Fingerprint
	}
	ids := make([]string, len(jobs))
	for i, job := range jobs {
		ids[i] = identity.JoinParts(job.engineCall.Key.Scope, job.engineCall.Key.ID, string(job.engineCall.Fingerprint))
	}
	slices.Sort(ids)
	sum := sha256.Sum256([]byte(identity.JoinParts(ids...)))
	return driver.Key{Scope: identity.LaterScope, ID: hex.EncodeToString(sum[:])}, nil
}
