package steps

import (
	"runtime"

	"github.com/idem-go/idem/internal/engine"
)

// A call that reached a lookup runs after its rerun window, even if a rollback has since removed that step.
// Nothing would check a request outside of steps, whose key the provider may have forgotten. StepKey can't
// return an error, and any key that it returns may be paid, so it must not return at all. It ends its
// goroutine, because a panic in one that the function started would crash the process.

const haltedText = "the function asked for a provider's key outside of steps, and its rerun window may have ended; " +
	"call StepKey inside a step, or check with the provider, and then settle the call with idem resolve or Operation.Resolve"

// RunHaltable calls f, which must not panic, in a goroutine that [Runner.HaltUnlessInStep] may end. It
// returns an error if the run was halted, whatever f went on to do.
func (r Runner) RunHaltable(f func()) error {
	hasReturned, done := false, make(chan struct{})
	go func() {
		defer close(done)
		f()
		hasReturned = true
	}()
	<-done

	r.Tracker.mu.Lock()
	err := r.Tracker.notes.haltedBy
	r.Tracker.mu.Unlock()
	if err == nil && !hasReturned { // f called runtime.Goexit itself
		runtime.Goexit()
	}
	return err
}

func (t *Tracker) hasRunningStep() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.notes.running > 0
}

// HaltUnlessInStep returns only if a step is running, or the run has ended. Otherwise, it cancels the
// run, refuses its later steps, and ends the calling goroutine.
func (r Runner) HaltUnlessInStep() {
	if r.Tracker.hasRunningStep() || r.Run.Ended() {
		return
	}

	err := r.Function.Error(&engine.Problem{Reason: engine.OutcomeUnknown, Detail: haltedText})
	r.Tracker.mu.Lock()
	r.Tracker.notes.haltedBy = err
	r.Tracker.mu.Unlock()
	r.Tracker.stop(r.Run, err)
	r.Run.Cancel(err)
	runtime.Goexit()
}
