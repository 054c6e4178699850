package conformance

import (
	"bytes"
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
)

func (k *storyKey) claimKeepingSteps(p driver.ClaimParams) {
	p.KeepSteps = true
	k.claim(p)
}

// claimWithStep makes the claim, and finishes a step whose own retention is short.
func (k *storyKey) claimWithStep(p driver.ClaimParams) {
	k.claimKeepingSteps(p)
	k.finishStep()
}

func (k *storyKey) finishStep() {
	k.steps = append(k.steps, k.writer.finishStep(k.key, k.won.Generation, fmt.Sprint("step ", len(k.steps))))
}

func crashWithStep(k *storyKey) { k.claimWithStep(k.takeOverClaim(formerLife)) }

func crashGuardedWithStep(k *storyKey) { k.claimWithStep(k.guardedClaim(formerLife)) }

// hasSteps returns an error unless each step is replayed and listed, and the key is reserved for
// their request.
func (k *storyKey) hasSteps() error {
	if err := k.replaysSteps(); err != nil {
		return err
	}

	keeper, _ := driver.As[driver.StepKeeper](k.reader.d)
	res, err := keeper.Steps(k.reader.ctx, driver.StepsParams{Key: k.key, Generation: k.won.Generation})
	if err != nil {
		k.reader.Fatalf("Steps returned %v", err)
	}
	if len(res.Steps) != len(k.steps) {
		return fmt.Errorf("the key lists %d steps, want %d", len(res.Steps), len(k.steps))
	}
	return k.isReserved()
}

func (k *storyKey) replaysSteps() error {
	for _, step := range k.steps {
		res := k.reader.claim(withNewToken(step))
		if res.Decision != driver.DecisionCompleted || !bytes.Equal(res.Outcome, testOutcome) {
			return fmt.Errorf("the claim of a finished step returned %v with %q, want Completed with %q", res.Decision, res.Outcome, testOutcome)
		}
	}
	return nil
}

// expectStepsFor expects the steps to last until d after the write, at which point the key itself
// has to pass check.
func (k *storyKey) expectStepsFor(d time.Duration, check func() error) {
	for _, sweepAt := range []time.Duration{formerLife, 3 * day} {
		if sweepAt < d {
			k.expectFor(sweepAt, func() error {
				k.writer.promptStepSweep(k.key, k.won.Generation)
				return nil
			})
		}
	}
	k.expectFor(d, func() error {
		if err := k.hasSteps(); err != nil {
			return err
		}
		return check()
	})
}

var stepSpans = []time.Duration{minutesLong, monthsLong, driver.RetainForever}

var stepStories = []story{
	{name: "a step and Renew", spans: stepSpans, before: crashWithStep, write: func(k *storyKey, d time.Duration) {
		k.renew(d)
		k.expectStepsFor(d, k.isInFlight)
	}},
	{name: "a step and a crash", spans: stepSpans, write: func(k *storyKey, d time.Duration) {
		k.claimWithStep(k.takeOverClaim(d))
		k.expectStepsFor(plus(longDuration, d), k.continuesGeneration)
	}},
	{name: "a step, a takeover, another step, and a crash", spans: stepSpans, before: crashWithStep, write: func(k *storyKey, d time.Duration) {
		k.claimWithStep(k.takeOverClaim(d))
		k.expectStepsFor(plus(longDuration, d), k.continuesGeneration)
	}},
	{name: "a step, a takeover, and a crash", spans: stepSpans, before: crashWithStep, write: func(k *storyKey, d time.Duration) {
		k.claimKeepingSteps(k.takeOverClaim(d))
		k.expectStepsFor(plus(longDuration, d), k.continuesGeneration)
	}},
	{name: "a step, Release, a second Claim, and Release", spans: stepSpans, before: crashWithStep, write: func(k *storyKey, d time.Duration) {
		k.release(driver.ReleaseParams{Keep: formerLife})
		k.claimKeepingSteps(k.takeOverClaim(formerLife))
		k.release(driver.ReleaseParams{Keep: d})
		k.expectStepsFor(d, k.continuesGeneration)
	}},
	{name: "a step, Release, and calls without an effect", spans: stepSpans, before: crashWithStep, write: func(k *storyKey, d time.Duration) {
		k.release(driver.ReleaseParams{Keep: d})
		k.sendCallsWithoutEffect()
		k.expectStepsFor(d, k.continuesGeneration)
	}},
	{name: "a step and a crash under AtMostOnce", needs: needs{declaresAtMostOnce}, spans: stepSpans, write: func(k *storyKey, d time.Duration) {
		k.claimWithStep(k.guardedClaim(d))
		k.expectStepsFor(plus(longDuration, d), k.isUncertain)
	}},
	{
		name: "a step and Complete to Uncertain", needs: needs{declaresAtMostOnce}, spans: stepSpans, before: crashGuardedWithStep,
		write: func(k *storyKey, d time.Duration) {
			k.completeAsUncertain(driver.CompleteParams{Retention: d})
			k.expectStepsFor(d, k.isUncertain)
		},
	},
	{
		name: "Complete to Uncertain, and a late step", needs: needs{declaresAtMostOnce}, spans: []time.Duration{monthsLong},
		write: func(k *storyKey, d time.Duration) {
			k.claimKeepingSteps(k.guardedClaim(formerLife))
			k.completeAsUncertain(driver.CompleteParams{Retention: d})
			k.finishStep()
			k.expectStepsFor(d, k.isUncertain)
		},
	},
	{
		name: "a step, ResolveGiveUp, and ResolveNotRun", needs: canGiveUp, spans: []time.Duration{monthsLong}, before: crashWithStep,
		write: func(k *storyKey, d time.Duration) {
			k.giveUp(driver.StateClaimed)
			k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, Retention: d})
			k.expectStepsFor(d, k.continuesGeneration)
		},
	},
	{
		name: "a step and ResolveNotRun", needs: needs{declaresAtMostOnce, isResolver}, spans: stepSpans, before: crashGuardedWithStep,
		write: func(k *storyKey, d time.Duration) {
			k.resolve(driver.ResolveParams{Action: driver.ResolveNotRun, Retention: d})
			k.expectStepsFor(d, k.continuesGeneration)
		},
	},
	{
		name: "a step and ResolveGiveUp", needs: canGiveUp, spans: []time.Duration{driver.RetainForever}, before: crashWithStep,
		write: func(k *storyKey, d time.Duration) {
			k.giveUp(driver.StateClaimed)
			k.expectStepsFor(d, k.isUncertain)
		},
	},
	{name: "a step and a crash with an input", needs: needs{isResumer}, spans: ignoredSpans, write: func(k *storyKey, d time.Duration) {
		k.claimWithStep(k.withInput(k.takeOverClaim(d)))
		k.expectStepsFor(horizon, k.isUnfinished)
	}},
	{name: "a step and Release with Unfinished", needs: needs{isResumer}, spans: ignoredSpans, write: func(k *storyKey, d time.Duration) {
		k.claimWithStep(k.withInput(k.takeOverClaim(d)))
		k.release(driver.ReleaseParams{Keep: d, Unfinished: true})
		k.expectStepsFor(horizon, k.isUnfinished)
	}},
	{
		name: "a step of a second generation", spans: stepSpans,
		before: func(k *storyKey) {
			crashWithStep(k)
			k.writer.finishStepWithRetention(k.key, k.won.Generation, "outlasts its generation", day)
			k.complete(time.Minute, 0)
			k.steps = nil
		},
		write: func(k *storyKey, d time.Duration) {
			k.claimWithStep(k.takeOverClaim(d))
			k.expectStepsFor(plus(longDuration, d), k.continuesGeneration)
		},
	},
	{name: "a step with a long retention, and Complete", spans: stepSpans, write: func(k *storyKey, d time.Duration) {
		k.claimKeepingSteps(k.takeOverClaim(formerLife))
		k.steps = append(k.steps, k.writer.finishStepWithRetention(k.key, k.won.Generation, "step", finite(d)))
		k.complete(driver.RetainForever, 0)
		k.expectFor(d, k.replaysSteps)
	}},
}
