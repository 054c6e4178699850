package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/format/callstate"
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

// StepNote is what [Run.WriteStepNote] stores.
type StepNote struct {
	Key        driver.Key
	ListedName string
	Stored     []byte
	Life       time.Duration // how long it lasts even if its call ends; 0: as long as a finished step

	// IsCurrent reports whether an existing note may stay. If it's nil, any note is replaced.
	IsCurrent func(existing []byte) bool
}

// WriteStepNote stores a step note, and keeps r's key for as long as one with a finished step. An error is
// only reported, after the text failure.
func (r *Run) WriteStepNote(ctx context.Context, n *StepNote, failure string) {
	if r.UseStepNote(n.Key) {
		r.changeStepNote(ctx, failure, func(ctx context.Context) error { return r.PutStepNote(ctx, n) })
	}
}

// PutStepNote is [Run.WriteStepNote] for a caller that waits for the result.
func (r *Run) PutStepNote(ctx context.Context, n *StepNote) error {
	e := r.engine
	claim := driver.ClaimParams{
		Key: n.Key, Token: newToken(), Owner: callstate.Step.Owner(), Lease: recordUpdateLease, OnLapse: driver.TakeOver,
		Guarantee: driver.AtLeastOnce, Retention: StepRetention, Format: RecordFormat,
	}
	res, err := e.timeLimited.Claim(ctx, claim)
	if err == nil && res.Decision == driver.DecisionCompleted && (n.IsCurrent == nil || !n.IsCurrent(res.Outcome)) {
		if err = r.DeleteStepNote(ctx, n.Key); err == nil {
			res, err = e.timeLimited.Claim(ctx, claim)
		}
	}
	switch {
	case err != nil, res.Decision == driver.DecisionCompleted:
		return err
	case res.Decision != driver.DecisionClaimed:
		return errStepNoteBusy
	}
	_, err = e.timeLimited.Complete(ctx, driver.CompleteParams{
		Key: n.Key, Token: claim.Token, To: driver.StateCompleted, Outcome: n.Stored, Retention: max(n.Life, Sum(StepLife, r.Settings.MaxLease)),
		Step: &driver.StepOf{Key: r.Key, Generation: r.Generation, Name: n.ListedName}, Format: RecordFormat,
	})
	return err
}

// errStepNoteBusy means that another request is writing the same note, or was until it crashed.
var errStepNoteBusy = errors.New("another request is writing the same record")

// AwaitStepNotes waits for the changes that continue in the background, and returns the keys of the notes that
// the run wrote or read. The error is that of a change which another run might manage.
func (r *Run) AwaitStepNotes(ctx context.Context) ([]driver.Key, error) {
	r.mu.Lock()
	keys, changes := slices.Clone(r.stepNotes), slices.Clone(r.slowStepNotes)
	r.mu.Unlock()
	for _, done := range changes {
		wait.For(ctx, done, r.Settings.MaxLease)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return keys, r.stepNoteErr
}

// UseStepNote keeps r's key for as long as one with a finished step. It returns false if the run has ended.
func (r *Run) UseStepNote(key driver.Key) bool {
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
		r.DiscardStepNotes(ctx, func(ctx context.Context) error { return r.DeleteStepNote(ctx, key) })
	}
}

// DiscardStepNotes calls deleteThem for a function that can't wait. A failure is only reported.
func (r *Run) DiscardStepNotes(ctx context.Context, deleteThem func(context.Context) error) {
	const failure = "could not delete a nested call's earlier outcome, so a retry after a day may receive it"
	r.changeStepNote(ctx, failure, deleteThem)
}

// changeStepNote waits up to stepNoteWait for change, and reports its error after the text failure.
func (r *Run) changeStepNote(ctx context.Context, failure string, change func(context.Context) error) {
	ctx = context.WithoutCancel(ctx)
	send := func(ctx context.Context, none struct{}) (struct{}, error) {
		if err := change(ctx); !errors.Is(err, errStepNoteBusy) { // otherwise, that request does the work
			return none, err
		}
		return none, nil
	}
	write := func() {
		if _, err := request.Send(ctx, nil, request.Background, send, struct{}{}, nil); err != nil {
			if !errors.Is(err, driver.ErrTooLarge) && !errors.Is(err, driver.ErrInvalid) {
				_ = r.updateIfRunning(func() { r.stepNoteErr = err })
			}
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
	if !wait.For(ctx, written, stepNoteWait) {
		_ = r.updateIfRunning(func() { r.slowStepNotes = append(r.slowStepNotes, written) })
	}
}

// ReadStepNote returns nil if there's no such note.
func (r *Run) ReadStepNote(ctx context.Context, key driver.Key) ([]byte, error) {
	res, err := r.engine.Inspect(ctx, key)
	if res.Record.State != driver.StateCompleted {
		return nil, err
	}
	r.UseStepNote(key)
	return res.Record.Outcome, err
}

// DeleteStepNote deletes a step note, if it exists and the driver can delete records.
func (r *Run) DeleteStepNote(ctx context.Context, key driver.Key) error {
	return deleteIfFound(ctx, r.engine.fullDriver, key)
}

// MayHaveLostSteps reports whether the key is old enough for its steps to have expired, and the store
// didn't promise to keep them.
func (r *Run) MayHaveLostSteps() bool { return !r.stepsKept && r.KeyAge() >= StepLife }

// KeyAge returns the time since the first claim of the run's key.
func (r *Run) KeyAge() time.Duration {
	// Use both clocks, so that neither a slow function nor this machine's clock hides an old key.
	first := time.UnixMicro(r.Generation)
	return max(r.ClaimedAt.Sub(first), time.Since(first))
}
