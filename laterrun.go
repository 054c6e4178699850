package idem

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/bridge"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/engine/resume"
	"github.com/idem-go/idem/internal/errs"
	"github.com/idem-go/idem/internal/identity"
	"github.com/idem-go/idem/internal/outcome"
	"github.com/idem-go/idem/internal/parallel"
)

// A process runs up to maxStarted calls of each function of [Later] at the same time, and up to
// maxWaitingToStart wait for their turn. It leaves further calls to Resume.
const (
	maxStarted        = 64
	maxWaitingToStart = 4096
)

// startGate lets [Operation.Drain] leave the queued calls of an operation to Resume.
type startGate struct {
	closed   atomic.Int64 // by how many calls of Drain
	closings atomic.Int64 // how often it was closed so far; a call that was queued before a closing never starts
	skipped  atomic.Int64 // how many calls have not started, and were not logged yet
}

// enqueue queues the first run of a stored call. Drain waits for it.
func (op *Operation) enqueue(queue *parallel.Queue, start func()) {
	gate := &op.resumables.starts
	closings := gate.closings.Load()
	done := op.engine.Track()
	queued := queue.Add(func() {
		defer done()
		if gate.closed.Load() > 0 || gate.closings.Load() != closings {
			gate.skipped.Add(1)
			return
		}
		start()
	})
	if !queued {
		done()
	}
}

// closeStartsHalfway closes the [startGate] when half of the time until the deadline of ctx has passed.
func (op *Operation) closeStartsHalfway(ctx context.Context) (reopen func()) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return func() {}
	}
	gate := &op.resumables.starts
	closed := make(chan struct{})
	closeGate := func() {
		gate.closed.Add(1)
		gate.closings.Add(1)
		close(closed)
	}
	timer := time.AfterFunc(time.Until(deadline)/2, closeGate)

	return func() {
		if timer.Stop() {
			if time.Now().Before(deadline) {
				return
			}
			closeGate() // Drain had no time at all
		}
		<-closed
		gate.closed.Add(-1)
		if n := gate.skipped.Swap(0); n > 0 {
			op.log().LogAttrs(ctx, slog.LevelInfo, "idem: Drain has left calls of Later to Resume",
				slog.String("operation", string(op.alias)), slog.Int64("calls", n))
		}
	}
}

// start makes the first run of a call that this process has stored.
func (w *wrapped[In, Out]) start(ctx context.Context, k *driver.UnfinishedKey) {
	in, key, values, err := w.read(k)
	if err != nil {
		w.op.notifyOf(ctx, k, k.Key.ID, engine.NoticeNotResumed, err)
		return
	}
	w.runLater(ctx, k, in, key, values)
}

// storedKey returns the key with which a call was stored, whatever the key function says now. Of a long key, the record
// has only a shortened form. That is returned unless the key function still gives the whole one.
func (w *wrapped[In, Out]) storedKey(stored driver.Key, in In) string {
	if len(stored.ID) < driver.MaxKeyPart {
		return stored.ID
	}
	var key string
	err := outcome.Guard(func() (err error) {
		key, err = w.key(in)
		return err
	})
	if err != nil || identity.Shorten(key) != stored.ID {
		return stored.ID
	}
	return key
}

// runLater runs a call of a function of [Later]. Nobody gets its error, so it reports and stores that.
func (w *wrapped[In, Out]) runLater(ctx context.Context, k *driver.UnfinishedKey, in In, key string, values map[string]string) {
	op := w.op
	res, err := w.runStored(ctx, k, in, key, values)
	about := bridge.Call{Name: w.scopes[0], Key: key, Fence: res.Fence, Attempt: res.Attempt}
	switch {
	case res.Replayed, errors.Is(err, engine.ErrNotScheduled):
	case !res.Ran && errors.Is(err, ErrInProgress): // Resume was faster
	case err == nil:
		op.dropLastError(ctx, k, &res.Info)
	case res.Recorded:
		bridged{op}.notify(ctx, NoticeDeadLetter, about, err)
		if !op.defaults.KeepInput {
			op.dropLastError(ctx, k, &res.Info)
		}
	default:
		op.storeLastError(ctx, k, &res.Info, err)
		var hint []slog.Attr
		if op.resumables.resuming.Load() == 0 {
			hint = append(hint, slog.String("hint", "Resume does not run in this process: the call waits until one calls Resume or ResumeOnce"))
		}
		bridged{op}.notify(ctx, NoticeRepeatedFailure, about, err, hint...)
	}
}

// maxErrorText is the longest text of a last error that is stored whole, in bytes.
const maxErrorText = 4 << 10

// storeLastError stores why a call is still waiting. run describes the run that has failed.
func (op *Operation) storeLastError(ctx context.Context, k *driver.UnfinishedKey, run *Info, failure error) {
	if _, ofIdem := errs.As[*Error](failure); ofIdem && !run.Ran || !op.engine.KeepsNotes() {
		return // the store has failed, or another process has the key
	}
	fence, attempt := run.Fence, run.Attempt
	if !run.Ran { // the function has panicked, or the values of its caller could not be restored
		seen, err := engine.Inspect(ctx, op.driver, k.Key)
		if err != nil || !seen.Record.Unfinished {
			return
		}
		fence, attempt = seen.Record.Fence, seen.Record.Attempt
	}

	format := op.format
	format.Errors = nil // nobody replays this error
	format.MaxResult = maxErrorText
	note := engine.Note{Fence: fence}
	note.Failure, _ = format.Failure(engine.NoteKey(k.Key), op.defaults.codec, failure, false) // after an error, it has no text
	if attempt > k.Attempt {
		note.Pause = resume.ScheduledPause(op.defaults.LeaseTTL, attempt)
	}
	op.logNote(ctx, "stored", op.engine.WriteNote(ctx, k.Key, &note, engine.NoteLife))
}

// dropLastError deletes the last error of a call that has ended, if it can have one.
func (op *Operation) dropLastError(ctx context.Context, k *driver.UnfinishedKey, run *Info) {
	mayHaveFailedToRestore := k.Fence != 0 && op.defaults.saved != nil // that is no attempt
	if op.engine.KeepsNotes() && (run.Attempt > 1 || mayHaveFailedToRestore) {
		op.logNote(ctx, "deleted", engine.DeleteNote(ctx, op.driver, k.Key))
	}
}

// logNote logs that the last error of a call could not be stored or deleted, unless err is nil. The call does not depend on that.
func (op *Operation) logNote(ctx context.Context, verb string, err error) {
	text := "idem: the last error of a call of Later could not be " + verb
	if err != nil && (bridged{op}).logLimit(NoticeNotRecorded).Allow(text, func(int) {}) {
		op.log().LogAttrs(ctx, slog.LevelWarn, text, slog.String("operation", string(op.alias)), slog.String("error", err.Error()))
	}
}
