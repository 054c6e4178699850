package idem

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/outcome"
)

// markTransientIfStepUnfinished marks err as transient if it joins the permanent failure of one step and the transient failure of
// another. Without the mark, err would be stored as a permanent failure, and the step with the transient failure would never be
// repeated. ctx is the context of the function or the step that has returned err.
func markTransientIfStepUnfinished(ctx context.Context, err error) error {
	run := engine.FromContext(ctx)
	if err == nil || run == nil {
		return err
	}
	current := currentStep(ctx, run)
	inside := slices.DeleteFunc(callOfRun(run).steps.failuresOf(run), func(f *stepFailure) bool { return !current.contains(f.step) })
	if len(inside) < 2 {
		return err
	}

	_ = outcome.Guard(func() error { // the methods of err may panic
		if failure.Marked(err) == KindInfrastructure {
			return nil
		}
		if unfinished := stepFailureList(inside).transientErrorsIn(err); unfinished != nil {
			err = &failure.MarkedError{Err: err, Kind: KindInfrastructure, UnfinishedSteps: unfinished}
		}
		return nil
	})
	return err
}

// stepFailureList are failures of steps, in the order in which the steps have ended.
type stepFailureList []*stepFailure

// transientErrorsIn returns the errors of the transient step failures that err wraps, if err also wraps a permanent failure, and no
// single [Permanent] wraps all of these failures. Otherwise it returns nil.
func (all stepFailureList) transientErrorsIn(err error) (unfinished []error) {
	held := map[*stepFailure]bool{} // the step failures in err; true: a Permanent wraps the failure
	mostInOneMark := 0
	for _, part := range failure.Find(err, func(err error) bool { return isMarkedPermanent(err) || all.has(err) }) {
		if f := all.find(part); f != nil {
			if _, seen := held[f]; !seen {
				held[f] = false
			}
			continue
		}
		inMark := map[*stepFailure]bool{}
		for _, inner := range failure.Find(part, all.has) {
			inMark[all.find(inner)] = true
		}
		maps.Copy(held, inMark)
		mostInOneMark = max(mostInOneMark, len(inMark))
	}

	hasPermanent, marked := false, 0
	for f, isMarked := range held {
		if f.permanent {
			hasPermanent = true
			continue
		}
		unfinished = append(unfinished, f.err)
		if isMarked {
			marked++
		}
	}
	// The function may have wrapped the transient failure of one step in Permanent, and not that of another step. The wrapped one then
	// counts as permanent.
	hasPermanent = hasPermanent || marked > 0 && marked < len(unfinished)
	if !hasPermanent || mostInOneMark == len(held) {
		return nil
	}
	return unfinished
}

func isMarkedPermanent(err error) bool {
	marked, ok := err.(*failure.MarkedError) //nolint:errorlint // the caller unwraps the errors
	return ok && marked.Kind == KindDomain
}

func (all stepFailureList) has(err error) bool { return all.find(err) != nil }

// find returns the step failure that err corresponds to, or nil. It first looks for the last step that has returned exactly err,
// which is the outer step if a step has passed on the error of a step inside it. Then it looks for a permanent failure that wraps
// err, because a function often returns a sentinel error in place of the step's error, and a later run gets the step's error as a
// [*ReplayedError].
func (all stepFailureList) find(err error) *stepFailure {
	isComparable := reflect.ValueOf(err).Comparable()
	for _, f := range slices.Backward(all) {
		if isComparable && f.err == err || !isComparable && reflect.DeepEqual(f.err, err) { //nolint:errorlint,govet // the very error
			return f
		}
	}
	for _, f := range slices.Backward(all) {
		if f.permanent && errors.Is(f.err, err) {
			return f
		}
	}
	return nil
}
