package call

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/idem-go/idem/driver"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/format/outcome"
)

// MarkIfUnfinished keeps a decline from becoming the outcome when it's joined with the
// error of a step that still needs a retry, or when such a step followed it.
func MarkIfUnfinished(ctx context.Context, err error) error {
	run := engine.FromContext(ctx)
	if err == nil || run == nil {
		return err
	}
	c := callOfRun(run)
	err = c.steps.markTransientIfUnfinished(ctx, run, err)
	if currentStep(ctx, run).names != "" {
		return err
	}
	_ = outcome.Guard(func() error { // the methods of err may panic
		// A step that idem refused, such as for its result's type, has to run once that's corrected.
		needsRetry := func(err error) bool { return errors.Is(err, api.ErrConfig) || c.Classifier().IsKnownTransient(err) }
		unfinished := c.steps.unfinishedAfter(run, err, needsRetry)
		if unfinished != nil && c.Classifier().IsDeclaredPermanent(err) {
			err = failure.Unfinished(err, unfinished, unfinished)
		}
		return nil
	})
	return err
}

// markTransientIfUnfinished handles an error such as errors.Join(declined, timedOut). Left alone,
// it would be stored as a permanent failure, and the step that timed out would never be retried.
// The mark also hides the decline from the caller, because the next run may still succeed.
//
// ctx belongs to the function or step that returned err.
func (t *stepTracker) markTransientIfUnfinished(ctx context.Context, run *engine.Run, err error) error {
	inside := t.failuresIn(currentStep(ctx, run))
	if len(inside) < 2 || !slices.ContainsFunc(inside, func(f *stepFailure) bool { return !f.permanent }) {
		return err
	}

	_ = outcome.Guard(func() error { // the methods of err may panic
		if failure.Enclosing(err) == driver.KindInfrastructure {
			return nil
		}
		unfinished, unmarked := stepFailureList(inside).unfinishedIn(err)
		switch {
		case unfinished == nil:
		case ctx.Err() == nil && unmarked.areAllCanceled():
			// A function that cancels its other steps after a failure does so in every run, so its
			// caller must see that failure now.
			err = failure.Unfinished(err, unfinished.errors(), nil)
		default:
			err = failure.Unfinished(err, unfinished.errors(), unmarked.errors())
		}
		return nil
	})
	return err
}

// stepFailureList is ordered by when the steps ended.
type stepFailureList []*stepFailure

func (all stepFailureList) errors() []error {
	errs := make([]error, len(all))
	for i, f := range all {
		errs[i] = f.err
	}
	return errs
}

func (all stepFailureList) areAllCanceled() bool {
	return !slices.ContainsFunc(all, func(f *stepFailure) bool { return !f.ctxCanceled && !errors.Is(f.err, context.Canceled) })
}

// unfinishedIn returns the transient step failures in err, provided that err also contains a
// permanent one. It returns nil if a single idem.Permanent wraps them all, which is how a function
// makes the whole error final.
//
// unmarked leaves out the failures that the function wrapped in Permanent individually, unless
// that's all of them.
func (all stepFailureList) unfinishedIn(err error) (unfinished, unmarked stepFailureList) {
	finder := newFailureFinder(all)
	held := map[*stepFailure]bool{} // the step failures in err; true if Permanent wraps one
	mostInOneMark := 0
	for _, part := range failure.Find(err, func(err error) bool { return isMarkedPermanent(err) || finder.has(err) }) {
		if f := finder.find(part); f != nil {
			if _, seen := held[f]; !seen {
				held[f] = false
			}
			continue
		}
		inMark := map[*stepFailure]bool{}
		for _, inner := range failure.Find(part, finder.has) {
			inMark[finder.find(inner)] = true
		}
		maps.Copy(held, inMark)
		mostInOneMark = max(mostInOneMark, len(inMark))
	}

	hasPermanent := false
	for _, f := range all {
		switch isMarked, isHeld := held[f]; {
		case !isHeld:
		case f.permanent:
			hasPermanent = true
		case isMarked:
			unfinished = append(unfinished, f)
		default:
			unfinished = append(unfinished, f)
			unmarked = append(unmarked, f)
		}
	}
	if unmarked == nil {
		unmarked = unfinished
	}

	// If the function wrapped one step's transient failure in Permanent but not another's, the
	// wrapped one counts as permanent.
	hasPermanent = hasPermanent || len(unmarked) < len(unfinished)
	if !hasPermanent || mostInOneMark == len(held) {
		return nil, nil
	}
	return unfinished, unmarked
}

func isMarkedPermanent(err error) bool {
	marked, ok := err.(*failure.MarkedError) //nolint:errorlint // the caller unwraps the errors
	return ok && marked.Kind == driver.KindDomain
}

// failureFinder matches the parts of an error to the step failures that they came from.
type failureFinder struct {
	all         stepFailureList
	lastByError map[error]*stepFailure // only the errors that can be compared
}

func newFailureFinder(all stepFailureList) failureFinder {
	finder := failureFinder{all: all, lastByError: map[error]*stepFailure{}}
	for _, f := range all {
		if reflect.ValueOf(f.err).Comparable() {
			finder.lastByError[f.err] = f
		}
	}
	return finder
}

func (finder failureFinder) has(err error) bool { return finder.find(err) != nil }

// find returns the step failure that err came from, or nil. It prefers the last step that returned
// exactly err, which is the outer one if a step passed on an inner step's error.
//
// Failing that, it looks for a permanent failure that wraps err. A function often returns a
// sentinel in place of the step's error, and a later run receives that error as a
// *idem.ReplayedError.
func (finder failureFinder) find(err error) *stepFailure {
	if f := finder.findExactly(err); f != nil {
		return f
	}
	for _, f := range slices.Backward(finder.all) {
		if f.permanent && wraps(f.err, err) {
			return f
		}
	}
	return nil
}

func (finder failureFinder) findExactly(err error) *stepFailure {
	if reflect.ValueOf(err).Comparable() {
		return finder.lastByError[err]
	}
	for _, f := range slices.Backward(finder.all) {
		if failure.Same(err, f.err) {
			return f
		}
	}
	return nil
}

// wraps is like [errors.Is], which misses a target that contains a slice or a map, and may panic on
// one.
func wraps(err, target error) bool {
	if reflect.ValueOf(target).Comparable() {
		return errors.Is(err, target)
	}
	return failure.Find(err, func(part error) bool {
		matcher, hasIs := part.(interface{ Is(target error) bool })
		return failure.Same(target, part) || hasIs && matcher.Is(target)
	}) != nil
}
