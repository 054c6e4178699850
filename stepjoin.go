package idem

import (
	"context"
	"reflect"
	"slices"

	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/outcome"
)

// markTransientIfStepUnfinished returns Transient(err) if err joins the permanent failure of one step and the transient failure of
// another, and otherwise err. Without the mark, the permanent failure would make err the answer, and the other step would
// never be repeated. ctx is the context of the function or the step that has returned err.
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
		if failure.Marked(err) != KindInfrastructure && stepFailures(inside).mixesPermanentAndTransient(err) {
			err = Transient(err)
		}
		return nil
	})
	return err
}

// stepFailures are failures of steps, in the order in which the steps have ended.
type stepFailures []*stepFailure

// mixesPermanentAndTransient reports whether err holds a permanent and a transient failure, and no [Permanent] encloses them.
func (all stepFailures) mixesPermanentAndTransient(err error) bool {
	held := failure.Find(err, all.has)
	isPermanent := func(err error) bool { return all.find(err).permanent }
	isTransient := func(err error) bool { return !isPermanent(err) }
	if !slices.ContainsFunc(held, isPermanent) || !slices.ContainsFunc(held, isTransient) {
		return false
	}

	enclosures := failure.Find(err, func(err error) bool {
		marked, ok := err.(*failure.MarkedError) //nolint:errorlint // Find unwraps the errors
		return ok && marked.Kind == KindDomain || all.has(err)
	})
	return !slices.ContainsFunc(enclosures, func(enclosure error) bool {
		return len(failure.Find(enclosure, all.has)) == len(held)
	})
}

func (all stepFailures) has(err error) bool { return all.find(err) != nil }

// find returns the failure of the last step that has returned this very error, or nil. If a step has passed on the error of a
// step inside it, that is the outer one. [errors.Is] would also accept another error that wraps the same sentinel.
func (all stepFailures) find(err error) *stepFailure {
	isComparable := reflect.ValueOf(err).Comparable()
	for _, f := range slices.Backward(all) {
		if isComparable && f.err == err || !isComparable && reflect.DeepEqual(f.err, err) { //nolint:errorlint,govet // see above
			return f
		}
	}
	return nil
}
