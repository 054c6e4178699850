package call

import (
	"math"
	"reflect"
	"slices"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/format/outcome"
)

// unfinishedAfter returns the errors of the steps that failed transiently after a stored failure
// that err contains, such as a refund that timed out. Nothing else would finish those steps, and
// another run is safe, because it replays that failure. It leaves out the steps that the function
// canceled, or that err wraps in idem.Permanent. It calls err's methods, which may panic.
func (t *stepTracker) unfinishedAfter(run *engine.Run, err error, needsRetry func(error) bool) (unfinished []error) {
	failures := t.failuresIn(stepPath{run: run})
	if len(failures) < 2 {
		return nil
	}
	finder, first := newFailureFinder(failures), math.MaxInt
	for _, part := range failure.Find(err, finder.has) {
		switch f := finder.find(part); {
		case !f.permanent:
		case !f.continuedAfterFailure.Load(): // it isn't stored, so another run could pay
			return nil
		default:
			first = min(first, f.number)
		}
	}

	isDeliberate := newPartFinder(failure.Find(err, isMarkedPermanent)...)
	for _, f := range failures {
		if f.number > first && !f.permanent && (!f.ctxCanceled || run.Err() != nil) && needsRetry(f.err) && !isDeliberate(f.err) {
			unfinished = append(unfinished, f.err)
		}
	}
	return unfinished
}

// In other cases, idem can't tell a refund from an optional step, or from one that the function
// handed to a person, so it stores the failure and reports a hazard.

// abandonedFailureHazardText explains the result of [stepTracker.abandonsTransientFailure].
const abandonedFailureHazardText = "a failure is stored as the outcome although a step or nested call failed transiently, " +
	"so that work is never retried and may or may not have taken effect; " +
	"see https://github.com/idem-go/idem/blob/main/docs/how-to/build-a-saga.md#rules-for-failed-steps"

// abandonsTransientFailure reports whether storing err would end a run in which a step is known to
// have failed transiently, or whether err contains such a failure of a nested call. A failure that
// err wraps in idem.Permanent doesn't count, because the function gave up on it deliberately. Nor
// does an undeclared error, which a function often translates into one of its own.
func (t *stepTracker) abandonsTransientFailure(run *engine.Run, err error, isKnownTransient func(error) bool) (abandons bool) {
	failures, nestedCallErrors := t.failuresIn(stepPath{run: run}), t.nestedCallErrorsOf(run)
	if len(failures) == 0 && len(nestedCallErrors) == 0 {
		return false
	}

	_ = outcome.Guard(func() error { // the methods of the errors may panic
		isReturned := newPartFinder(err)
		isDeliberate := newPartFinder(failure.Find(err, isMarkedPermanent)...)
		abandonsStep := slices.ContainsFunc(failures, func(f *stepFailure) bool {
			// The error of a canceled step may wrap the cause of the cancellation, and so look like
			// another step's decline.
			return !f.permanent && (f.ctxCanceled || isKnownTransient(f.err)) && !isDeliberate(f.err)
		})
		abandons = abandonsStep || slices.ContainsFunc(nestedCallErrors, func(nested error) bool {
			return isReturned(nested) && !isDeliberate(nested)
		})
		return nil
	})
	return abandons
}

// newPartFinder returns a function that reports whether one of the errors is or wraps the very
// error that it receives. It walks the errors only once, because a batch can join thousands of
// them.
func newPartFinder(wholes ...error) func(error) bool {
	parts := map[error]bool{}
	var uncomparableParts []error
	for _, whole := range wholes {
		failure.Find(whole, func(part error) bool {
			if reflect.ValueOf(part).Comparable() {
				parts[part] = true
			} else {
				uncomparableParts = append(uncomparableParts, part)
			}
			return false
		})
	}

	return func(err error) bool {
		if reflect.ValueOf(err).Comparable() {
			return parts[err]
		}
		return slices.ContainsFunc(uncomparableParts, func(part error) bool { return failure.Same(err, part) })
	}
}

// addNestedCallError remembers a nested call that failed transiently, for
// [stepTracker.abandonsTransientFailure].
func (t *stepTracker) addNestedCallError(run *engine.Run, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ofRun := t.failuresOf(run)
	ofRun.ofNestedCalls = append(ofRun.ofNestedCalls, err)
}

func (t *stepTracker) nestedCallErrorsOf(run *engine.Run) []error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ofRun := t.failures[run]; ofRun != nil {
		return slices.Clip(ofRun.ofNestedCalls)
	}
	return nil
}

// nestedCallErrorsIn returns the transient errors of nested calls that err contains, except those
// that it wraps in idem.Permanent. It calls err's methods, which may panic.
func (t *stepTracker) nestedCallErrorsIn(run *engine.Run, err error) []error {
	nested := slices.Clone(t.nestedCallErrorsOf(run))
	if len(nested) == 0 {
		return nil
	}
	isReturned, isDeliberate := newPartFinder(err), newPartFinder(failure.Find(err, isMarkedPermanent)...)
	return slices.DeleteFunc(nested, func(e error) bool { return !isReturned(e) || isDeliberate(e) })
}
