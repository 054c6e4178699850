package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/format/outcome"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// Review is what an operator should see before they confirm a finding.
type Review[F any] struct {
	Finding  F        // the finding to record, whose result now has the types of the function's others
	Sample   *Outcome // a recent result to compare with, or nil; it's also set along with an error
	Warnings []string
	Waived   error // what looks wrong with a result that has an override, or nil; it may wrap [ErrUnlike]

	FailsRequest bool // Warnings includes [FailedRequestWarning]
}

// WaivedWarning describes Waived, or returns "" if that's nil.
func (r *Review[F]) WaivedWarning() string {
	if r.Waived == nil {
		return ""
	}
	return "You overrode this check: " + Printable(r.Waived.Error()) + "."
}

// AllWarnings joins [Review.WaivedWarning] and Warnings.
func (r *Review[F]) AllWarnings() string {
	return strings.TrimSpace(r.WaivedWarning() + " " + strings.Join(r.Warnings, " "))
}

// Audience says whether anyone sees a [Review] before its finding is recorded.
type Audience bool

// Without an audience, a review skips the searches that could only add a warning.
const (
	Attended   Audience = true
	Unattended Audience = false
)

// Review makes all the checks that precede [Store.Resolve] and [Store.Correct]. r comes from
// [Store.Show]. The error wraps [ErrCommitted], [ErrUnsettled], [ErrNotUnknown], or an error of
// [Store.Check].
func (s *Store) Review(ctx context.Context, r *Record, f Finding, audience Audience) (review Review[Finding], err error) {
	if f.action == driver.ResolveNotRun && r.Committed() { // package resolve refuses it too, but only after the prompt
		return review, ErrCommitted
	}
	if f.needsSettledSteps {
		if err := s.checkSettled(ctx, r); err != nil {
			return review, err
		}
	}
	if f.Ends() && !f.skipsSteps && !f.isResponse {
		if err := s.checkSkipsNoSteps(ctx, r); err != nil {
			return review, err
		}
	}
	samples, err := s.Check(ctx, r, f)
	// An override here would make the only safe remedy look like the one that pays again.
	if errors.Is(err, errNoSample) && r.WasHeldBack() {
		samples.warnings, err = append(samples.warnings, noSampleWarning), nil
	}
	review.Sample, review.Waived = samples.Recent(), samples.waived
	if err != nil {
		return review, err
	}
	if samples.typed != nil {
		f.outcome = outcome.TypedFromOperator(f.result, samples.typed)
	}
	review.Finding = f

	if audience == Attended {
		if review.Warnings, err = s.interruptedWarnings(ctx, r, f); err != nil {
			return review, err
		}
	}
	review.FailsRequest = f.isFailure && (audience == Attended || !f.unchecked) && s.IsRequest(ctx, r)
	review.Warnings = slices.Concat(review.Warnings, r.Warnings(f, review.FailsRequest), samples.warnings)
	return review, nil
}

const noSampleWarning = "No other result of this function was found, so compare yours with the function's result type."

// interruptedWarnings names the interrupted steps that f would repeat, or end the call in.
func (s *Store) interruptedWarnings(ctx context.Context, r *Record, f Finding) ([]string, error) {
	repeatsSteps := f.action == driver.ResolveNotRun && !f.needsSettledSteps && r.MayBeSaga()
	// A resumable call that failed in its first step may have no input, so it looks like any other call.
	mayEndInFirstStep := f.Ends() && !f.isResponse && r.Status.Open() && r.NeedsClient() && len(r.Steps) == 0
	mayEndInLaterStep := f.Ends() && r.isPartlyDone() && r.canContinueFromStep()
	if !repeatsSteps && !mayEndInFirstStep && !mayEndInLaterStep {
		return nil, nil
	}

	switch names, err := s.InterruptedSteps(ctx, r); {
	case err != nil || len(names) == 0:
		return nil, err
	case repeatsSteps && (r.WasHeldBack() || r.AdviseAfterSearch(names).Recommends(EndCall)):
		return []string{fmt.Sprintf(interruptedWarningFormat, names) + endCallInsteadAdvice}, nil
	case repeatsSteps:
		return []string{fmt.Sprintf(interruptedWarningFormat, names) + recordStepFirstAdvice}, nil
	case mayEndInFirstStep:
		return []string{fmt.Sprintf(firstStepWarningFormat, names)}, nil
	case len(names) == 1:
		return []string{fmt.Sprintf(continueInsteadFormat, names[0])}, nil
	}
	return nil, nil
}

// ReviewStep is like [Store.Review] for [Store.ResolveStep].
func (s *Store) ReviewStep(ctx context.Context, r *Record, f StepFinding) (Review[StepFinding], error) {
	samples, err := s.CheckStep(ctx, r, f)
	if accepted := r.acceptedWarning(f.name); f.result == nil && accepted != "" {
		samples.warnings = append([]string{accepted + declineWarning}, samples.warnings...)
	}
	if doubt := r.checkFreesNoPayment(f); doubt != nil && f.Unchecked {
		samples.warnings = append(samples.warnings, "You overrode this check: "+doubt.Error()+".")
	} else if doubt != nil && (err == nil || errors.Is(err, ErrDoubtful)) { // one override covers both, so show the graver one
		return Review[StepFinding]{Sample: samples.Recent()}, doubt
	}
	if samples.typed != nil {
		f.outcome = outcome.TypedFromOperator(f.result, samples.typed)
	}
	// A misspelled step has no samples either. No override would help with that, or with a correction that comes too late.
	if errors.Is(err, errNoSample) || f.Replace {
		found := f.settlement()
		found.Call, found.IsSame = r.raw, func(stored []byte) bool { return bytes.Equal(stored, f.outcome) }
		err = cmp.Or(refusalOf(found.Check(ctx, s.driver)), err)
	}
	return Review[StepFinding]{Finding: f, Sample: samples.Recent(), Waived: samples.waived, Warnings: samples.warnings}, err
}

// SkipsStepsError is an [ErrDoubtful] for an outcome that would end a resumable call, although the
// call can continue from one of its steps.
type SkipsStepsError struct {
	Step      string
	IsSettled bool // an operator already recorded the step
}

func (e *SkipsStepsError) Error() string {
	const harm = "an outcome for the whole call would skip the rest of its function, such as saving the order; "
	if e.IsSettled {
		return fmt.Sprintf(harm+"step %q already has an outcome, so continue the call instead", e.Step)
	}
	return fmt.Sprintf(harm+"record the outcome of step %q instead, and then continue the call", e.Step)
}

// Is matches [ErrDoubtful].
func (*SkipsStepsError) Is(target error) bool { return target == ErrDoubtful }

func (s *Store) checkSkipsNoSteps(ctx context.Context, r *Record) error {
	if r.Input == nil || !r.Status.Open() || !r.canContinueFromStep() {
		return nil
	}
	name, err := steprecord.Settleable(ctx, s.driver, &r.raw)
	switch {
	case errors.Is(err, errors.ErrUnsupported): // the store's user lacks the permissions for steps
		return nil
	case err != nil:
		return err
	case name != "":
		return &SkipsStepsError{Step: name}
	case r.hasJustSettledStep():
		return &SkipsStepsError{Step: r.SettledStep.Name, IsSettled: true}
	}
	return nil
}

// hasJustSettledStep reports whether an operator recorded the last step after the call's last run.
func (r Record) hasJustSettledStep() bool {
	return r.SettledStep != nil && !r.raw.ClaimedAt.After(r.Steps[len(r.Steps)-1].CompletedAt)
}

// MayBeSaga reports whether the call has no outcome, and is worth a search for interrupted steps.
func (r Record) MayBeSaga() bool { return r.HasProgress() || r.Status.Open() && r.Input != nil }

// NeedsClient reports whether only a client's retry can continue the call, because it has no input
// for Resume.
func (r Record) NeedsClient() bool { return r.Input == nil && r.Function() == "" }
