package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/format/owner"
)

// A step note is a record that the store keeps and erases with a key's steps, although it's no step of
// the function. It doesn't count as progress.

// CanKeepStepNotes reports whether a later run of the key could read a step note.
func (r *Run) CanKeepStepNotes() bool {
	return r.engine.guarantee == driver.AtLeastOnce && r.Fence != 0 && r.engine.driverKeepsSteps && !r.FirstFormat
}

// stepNoteWait is how long a function waits for a step note. The function may hold the connection or the
// lock that the write needs, so a slower one continues in the background.
const stepNoteWait = 100 * time.Millisecond

// WriteStepNote stores a step note unless it exists and isCurrent accepts it, and keeps r's key for as
// long as one with a finished step. A failure is only reported.
func (r *Run) WriteStepNote(ctx context.Context, key driver.Key, listedName string, stored []byte, isCurrent func(stored []byte) bool) {
	if !r.useStepNote(key) {
		return
	}
	e := r.engine
	claim := driver.ClaimParams{
		Key: key, Token: newToken(), Owner: owner.Step(""), Lease: recordUpdateLease, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Retention: StepRetention, Format: RecordFormat,
	}
	completion := driver.CompleteParams{
		Key: key, Token: claim.Token, To: driver.StateCompleted, Outcome: stored, Retention: Sum(StepLife, r.Settings.MaxLease),
		Step: &driver.StepOf{Key: r.Key, Generation: r.Generation, Name: listedName}, Format: RecordFormat,
	}
	const failure = "could not remember a nested call's outcome, so a retry after a day may repeat that call"
	r.changeStepNote(ctx, failure, func(ctx context.Context) error {
		res, err := e.timeLimited.Claim(ctx, claim)
		if err == nil && res.Decision == driver.DecisionCompleted && !isCurrent(res.Outcome) {
			if err = r.DeleteStepNote(ctx, key); err == nil {
				res, err = e.timeLimited.Claim(ctx, claim)
			}
		}
		if err == nil && res.Decision == driver.DecisionClaimed {
			_, err = e.timeLimited.Complete(ctx, completion)
		}
		return err
	})
}

// useStepNote returns false if the run has ended.
func (r *Run) useStepNote(key driver.Key) bool {
	return r.updateIfRunning(func() {
		r.state.retryGap = max(r.state.retryGap, r.Settings.HalfDoneRetention())
		r.stepNotes = append(r.stepNotes, key)
	}) == nil
}

// discardStepNotesIfDone lets a key whose function succeeded without an outcome start afresh, as it
// does if it guards recurring work. Call it once the run has ended.
func (r *Run) discardStepNotesIfDone(ctx context.Context, ending Ending) {
	if ending != Unrecorded {
		return
	}
	for _, key := range r.stepNotes {
		r.DiscardStepNote(ctx, key)
	}
}

// DiscardStepNote is [Run.DeleteStepNote] for a function that can't wait. A failure is only reported.
func (r *Run) DiscardStepNote(ctx context.Context, key driver.Key) {
	const failure = "could not delete a nested call's earlier outcome, so a retry after a day may receive it"
	r.changeStepNote(ctx, failure, func(ctx context.Context) error { return r.DeleteStepNote(ctx, key) })
}

// changeStepNote waits up to stepNoteWait for change, and reports its error after the text failure.
func (r *Run) changeStepNote(ctx context.Context, failure string, change func(context.Context) error) {
	ctx = context.WithoutCancel(ctx)
	send := func(ctx context.Context, none struct{}) (struct{}, error) { return none, change(ctx) }
	write := func() {
		if _, err := request.Send(ctx, nil, request.Background, send, struct{}{}, nil); err != nil {
			r.Reporter.Notify(ctx, Notice{Kind: NoticeNotRecorded, Fence: r.Fence, Attempt: r.Attempt, Err: fmt.Errorf("%s: %w", failure, err)})
		}
	}
	if SimulationOf(ctx) != nil { // idemtest needs a repeatable order
		write()
		return
	}

	written, done := make(chan struct{}), r.engine.Track()
	go func() {
		defer done()
		defer close(written)
		write()
	}()
	wait.For(ctx, written, stepNoteWait)
}

// ReadStepNote returns nil if there's no such note.
func (r *Run) ReadStepNote(ctx context.Context, key driver.Key) ([]byte, error) {
	res, err := r.engine.Inspect(ctx, key)
	if res.Record.State != driver.StateCompleted {
		return nil, err
	}
	r.useStepNote(key)
	return res.Record.Outcome, err
}

// DeleteStepNote deletes a step note, if it exists and the driver can delete records.
func (r *Run) DeleteStepNote(ctx context.Context, key driver.Key) error {
	return deleteIfFound(ctx, r.engine.fullDriver, key)
}

// KeyAge returns the time since the first claim of the run's key.
func (r *Run) KeyAge() time.Duration {
	// Use both clocks, so that neither a slow function nor this machine's clock hides an old key.
	first := time.UnixMicro(r.Generation)
	return max(r.ClaimedAt.Sub(first), time.Since(first))
}
