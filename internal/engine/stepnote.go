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

// WriteStepNote stores a step note unless it exists, and keeps r's key for as long as one with a
// finished step. A failure is only reported.
func (r *Run) WriteStepNote(ctx context.Context, key driver.Key, listedName string, stored []byte) {
	if r.updateIfRunning(func() { r.state.retryGap = max(r.state.retryGap, r.Settings.HalfDoneRetention()) }) != nil {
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
	failed := Notice{Kind: NoticeNotRecorded, Fence: r.Fence, Attempt: r.Attempt}
	ctx = context.WithoutCancel(ctx)
	write := func() {
		if _, err := request.Send(ctx, nil, request.Background, e.completeIfFree(claim), completion, nil); err != nil {
			failed.Err = fmt.Errorf("could not remember a nested call's outcome, so a retry after a day may repeat that call: %w", err)
			r.Reporter.Notify(ctx, failed)
		}
	}
	if SimulationOf(ctx) != nil { // idemtest needs a repeatable order
		write()
		return
	}

	written, done := make(chan struct{}), e.Track()
	go func() {
		defer done()
		defer close(written)
		write()
	}()
	wait.For(ctx, written, stepNoteWait)
}

func (e *Engine) completeIfFree(claim driver.ClaimParams) func(context.Context, driver.CompleteParams) (driver.CompleteResult, error) {
	return func(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
		if res, err := e.timeLimited.Claim(ctx, claim); err != nil || res.Decision != driver.DecisionClaimed {
			return driver.CompleteResult{}, err
		}
		return e.timeLimited.Complete(ctx, p)
	}
}

// ReadStepNote returns nil if there's no such note.
func (r *Run) ReadStepNote(ctx context.Context, key driver.Key) ([]byte, error) {
	res, err := r.engine.Inspect(ctx, key)
	if res.Record.State != driver.StateCompleted {
		return nil, err
	}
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
