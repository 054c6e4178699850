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

// markTransientIfStepUnfinished marks err as transient if it joins the permanent failure of one step and the transient
// failure of another. Without the mark, the permanent failure would make err the answer, and the other step would never be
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

// transientErrorsIn returns the errors of the transient failures in err, if err also holds a permanent one, and no [Permanent]
// encloses them all. Otherwise it returns nil.
func (all stepFailureList) transientErrorsIn(err error) (unfinished []error) {
	held := map[*stepFailure]bool{} // true: it is inside a Permanent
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
	// The function itself may declare the failure of one step permanent, and leave that of another as it is.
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

// find returns the failure that err stands for, or nil. That is the failure of the last step that has returned this very
// error, which is the outer one if a step has passed on the error of a step inside it. Otherwise it is a permanent failure
// that wraps err: a function often returns the sentinel in place of the step's error, and a later run gets that error as a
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
