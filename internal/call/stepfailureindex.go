package call

import (
	"cmp"
	"slices"

	"github.com/idem-go/idem/internal/engine"
)

// runFailures indexes the failed steps of one run, so that the cost of a step doesn't grow with the
// failures before it.
type runFailures struct {
	count  int                         // how many steps failed so far
	byStep map[stepPath][]*stepFailure // the failures that weren't dropped

	// pending includes every failure that the next step may have to store, oldest first. Its
	// elements are never overwritten, so readers share it without a copy.
	pending []*stepFailure

	ofNestedCalls []error // those that failed transiently

	stoppedBy error // see [stepTracker.stop]
}

func compareFailureOrder(a, b *stepFailure) int { return cmp.Compare(a.number, b.number) }

// failuresOf returns the run's index, which it creates if necessary. The caller must hold t.mu.
func (t *stepTracker) failuresOf(run *engine.Run) *runFailures {
	if t.failures == nil {
		t.failures = map[*engine.Run]*runFailures{}
	}
	if t.failures[run] == nil {
		t.failures[run] = &runFailures{byStep: map[stepPath][]*stepFailure{}}
	}
	return t.failures[run]
}

// stop makes the run's later steps and nested calls return err, even if the function ignores that
// error or takes it for a decline.
func (t *stepTracker) stop(run *engine.Run, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failuresOf(run).stoppedBy = err
}

func (t *stepTracker) stoppedBy(run *engine.Run) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ofRun := t.failures[run]; ofRun != nil {
		return ofRun.stoppedBy
	}
	return nil
}

func (t *stepTracker) addFailure(f *stepFailure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofRun := t.failuresOf(f.step.run)
	ofRun.count++
	f.number = ofRun.count
	ofRun.byStep[f.step] = append(ofRun.byStep[f.step], f)
	ofRun.pending = append(ofRun.pending, f)
}

// failuresIn returns the failures of the step p and of the steps inside it, oldest first. A path
// without names covers the whole run.
func (t *stepTracker) failuresIn(p stepPath) (found []*stepFailure) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch ofRun := t.failures[p.run]; {
	case ofRun == nil:
	case p.names == "":
		for _, ofStep := range ofRun.byStep {
			found = append(found, ofStep...)
		}
	default:
		t.walk(p, func(step stepPath) { found = append(found, ofRun.byStep[step]...) })
	}
	slices.SortFunc(found, compareFailureOrder)
	return found
}

// failuresBefore returns the failures that may need to be stored or cleared before p begins, oldest
// first. The caller must not modify the slice.
func (t *stepTracker) failuresBefore(p stepPath) []*stepFailure {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofRun := t.failures[p.run]
	if ofRun == nil {
		return nil
	}
	own := ofRun.byStep[p]
	if len(own) == 0 {
		return ofRun.pending
	}

	both := slices.Concat(ofRun.pending, own)
	slices.SortFunc(both, compareFailureOrder)
	return slices.Compact(both)
}

// prunePending drops the failures that the function already continued after, so that later steps
// don't examine them again.
func (t *stepTracker) prunePending(run *engine.Run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ofRun := t.failures[run]; ofRun != nil {
		ofRun.pending = slices.DeleteFunc(slices.Clone(ofRun.pending), func(f *stepFailure) bool { return f.continuedAfterFailure.Load() })
	}
}

// dropFailures forgets the failures of p and the steps inside it. Unless all is true, it keeps
// inner failures that this run stored, because [stepRunner.clearFailureBeforeRetry] still has to find
// them.
func (t *stepTracker) dropFailures(p stepPath, all bool) {
	dropped := map[*stepFailure]bool{}
	for _, f := range t.failuresIn(p) {
		f.mu.Lock()
		if all || f.step == p || f.fence == 0 {
			dropped[f] = true
			// A parallel step may already have f on its list, and must not store it.
			f.continuedAfterFailure.Store(true)
		}
		f.mu.Unlock()
	}
	if len(dropped) == 0 {
		return
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	ofRun := t.failures[p.run]
	isDropped := func(f *stepFailure) bool { return dropped[f] }
	for f := range dropped {
		ofRun.byStep[f.step] = slices.DeleteFunc(ofRun.byStep[f.step], isDropped)
	}
	ofRun.pending = slices.DeleteFunc(slices.Clone(ofRun.pending), isDropped)
}
