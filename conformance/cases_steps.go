package conformance

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

var stepCases = []testCase{
	{
		"steps/live-as-long-as-their-key",
		"While a step's parent key is claimed or uncertain, the finished step is still replayed after its own retention period ends, even " +
			"if Purge runs.",
		needs{declaresAtLeastOnce, declaresAtMostOnce, isStepKeeper}, stepsOutliveTheirRetention,
	},
	{
		"steps/go-away-after-their-key",
		"Once a finished step's retention period ends and its parent key (StepOf.Key) is completed, expires, or is reset by " +
			"ResolveForget, either Purge or the store itself eventually deletes the step.",
		needs{declaresAtLeastOnce, isStepKeeper, isResolver, isPurger, harnessCanAdvanceClock}, purgeDeletesStepsOfEndedKey,
	},
	{
		"steps/are-listed",
		"Steps returns each finished step for the given key and Generation exactly once, with its Name and CompletedAt, even if two steps " +
			"share a name, and returns none from other keys or generations.",
		needs{declaresAtLeastOnce, isStepKeeper}, stepsAreListed,
	},
	{
		"steps/reserve-the-key-for-their-request",
		"More than FenceMemory after a release or an expired AtLeastOnce lease, a claim with a different fingerprint still returns " +
			"DecisionInFlight if the key's current Generation has a finished step, but steps from earlier generations don't block it.",
		needs{declaresAtLeastOnce, isStepKeeper, harnessCanAdvanceClock}, stepsReserveTheKey,
	},
	{
		"steps/are-kept-only-if-every-claim-says-so",
		"A granted claim has StepsKept set only if it and every earlier claim in its Generation set KeepSteps, and an expired lease, a " +
			"release, or ResolveNotRun on an uncertain record doesn't clear StepsKept.",
		needs{declaresAtLeastOnce, declaresAtMostOnce, isStepKeeper, isResolver}, stepsKeptNeedsEveryClaim,
	},
}

const severalWeeks = 1000 * time.Hour

// manySteps is more than many stores return in a query's first page.
const manySteps = 110

// finishStep stores a step with a short retention and returns the step's claim.
func (s *suite) finishStep(of driver.Key, generation int64, name string) driver.ClaimParams {
	return s.finishStepWithRetention(of, generation, name, s.shortDuration())
}

func (s *suite) finishStepWithRetention(of driver.Key, generation int64, name string, retention time.Duration) driver.ClaimParams {
	p := atLeastOnceClaim(longDuration)
	p.Key = driver.Key{Scope: "steps", ID: newID()}
	s.wantGranted(p)

	c := completeParams(p)
	c.Retention = retention
	c.Step = &driver.StepOf{Key: of, Generation: generation, Name: name}
	s.complete(c)
	s.complete(c) // sent again
	return p
}

// finishSteps stores n steps that have the same result and a long retention.
func (s *suite) finishSteps(of driver.Key, generation int64, n int, result []byte) {
	for i := range n {
		p := atLeastOnceClaim(longDuration)
		p.Key = driver.Key{Scope: "steps", ID: newID()}
		s.wantGranted(p)

		c := completeParams(p)
		c.Outcome = result
		c.Retention = severalWeeks
		c.Step = &driver.StepOf{Key: of, Generation: generation, Name: fmt.Sprint("step ", i)}
		s.complete(c)
	}
}

// promptStepSweep finishes a step from the key's previous generation, as an owner that lost its
// claim long ago would. A store that doesn't rely on Purge may look for old steps only when it
// stores a new one, and only near that one.
func (s *suite) promptStepSweep(of driver.Key, generation int64) {
	s.finishStep(of, generation-1, "late")
}

// withKeepSteps returns p for the given key ID with KeepSteps set, as the engine would send it to a
// StepKeeper.
func withKeepSteps(p driver.ClaimParams, id string) driver.ClaimParams {
	p.Key = key(id)
	p.KeepSteps = true
	return p
}

func stepsOutliveTheirRetention(s *suite) {
	p := withKeepSteps(atMostOnceClaim(longDuration), "unknown")
	step := s.finishStep(p.Key, s.wantGranted(p).Generation, "charge")
	s.complete(uncertainCompleteParams(p))
	awkwardSteps := s.finishAwkwardSteps(atMostOnceClaim(longDuration))

	s.waitForExpiry(s.shortDuration())
	s.wantDecision(driver.DecisionCompleted, withNewToken(step))
	if s.h.canAdvanceClock() && isPurger.isMet(s) {
		s.waitForExpiry(severalWeeks)
		s.purge(100)
		s.wantDecision(driver.DecisionCompleted, withNewToken(step))
	}
	s.wantAwkwardStepsKept(awkwardSteps)
}

func purgeDeletesStepsOfEndedKey(s *suite) {
	var steps []driver.ClaimParams
	var parents []driver.StepOf
	for _, ending := range []string{"completed", "expired", "forgotten"} {
		p := withKeepSteps(atLeastOnceClaim(longDuration), ending)
		won := s.wantGranted(p)
		steps = append(steps, s.finishStep(p.Key, won.Generation, "charge"))
		parents = append(parents, driver.StepOf{Key: p.Key, Generation: won.Generation})
		if ending == "completed" {
			c := completeParams(p)
			c.Retention = driver.RetainForever
			s.complete(c)
			continue
		}
		s.release(p)
		if ending == "forgotten" {
			s.wantResolved(p, won.Fence, driver.ResolveForget)
		}
	}

	var purged int
	for range 2 { // a driver may have to delete the key first
		s.waitForExpiry(severalWeeks)
		purged += s.purge(100)
	}
	if purged == 0 { // the store deletes records itself
		for _, of := range parents {
			s.promptStepSweep(of.Key, of.Generation)
		}
		s.waitForExpiry(severalWeeks)
	}
	for _, step := range steps {
		s.wantGranted(withNewToken(step))
	}
}

func stepsAreListed(s *suite) {
	prefix := strings.Repeat("k", driver.MaxKeyPart-1)
	p := withKeepSteps(atLeastOnceClaim(severalWeeks), prefix+"1")
	other := withKeepSteps(atLeastOnceClaim(severalWeeks), prefix+"2")
	won := s.wantGranted(p)
	want := []string{"7:charge,", "7:charge,", strings.Repeat("\xff", driver.MaxKeyPart)} // names aren't always unique
	namesByKey := map[driver.Key]string{}
	for _, name := range want {
		namesByKey[s.finishStep(p.Key, won.Generation, name).Key] = name
	}
	s.finishStep(p.Key, won.Generation-1, "of an earlier generation")
	otherGeneration := s.wantGranted(other).Generation
	s.finishSteps(other.Key, otherGeneration, manySteps, testOutcome)

	if got := s.listStepNames(p.Key, won.Generation); !slices.Equal(got, want) {
		s.Errorf("Steps returned %q, want %q", got, want)
	}
	if got := len(s.listStepNames(other.Key, otherGeneration)); got != manySteps {
		s.Errorf("Steps returned %d steps of a long function, want %d", got, manySteps)
	}
	s.wantStepKeys(s.listSteps(p.Key, won.Generation), namesByKey)
	s.wantAwkwardStepsListed()
}

// wantStepKeys checks that each step has its own record's key. A driver may instead leave all of them empty.
func (s *suite) wantStepKeys(steps []driver.Step, namesByKey map[driver.Key]string) {
	if !slices.ContainsFunc(steps, func(step driver.Step) bool { return step.Key != driver.Key{} }) {
		return
	}
	for _, step := range steps {
		if namesByKey[step.Key] != step.Name {
			s.Errorf("the step %q has the Key %q, want the key of its own record", step.Name, step.Key)
		}
		delete(namesByKey, step.Key)
	}
}

func (s *suite) listSteps(of driver.Key, generation int64) []driver.Step {
	keeper, _ := driver.As[driver.StepKeeper](s.d)
	res, err := keeper.Steps(s.ctx, driver.StepsParams{Key: of, Generation: generation})
	if err != nil {
		s.Fatalf("Steps returned %v", err)
	}
	return res.Steps
}

// listStepNames returns the sorted names of a generation's finished steps.
func (s *suite) listStepNames(of driver.Key, generation int64) (names []string) {
	for _, step := range s.listSteps(of, generation) {
		names = append(names, step.Name)
		if step.CompletedAt.IsZero() {
			s.Errorf("the step %q has a zero CompletedAt", step.Name)
		}
	}
	slices.Sort(names)
	return names
}

func stepsReserveTheKey(s *suite) {
	for _, ending := range []string{"released", "lapsed"} {
		p := withKeepSteps(atLeastOnceClaim(longDuration), ending)
		p.Fingerprint = fingerprint("first")
		p.Retention = time.Hour
		s.finishStep(p.Key, s.wantGranted(p).Generation, "charge")
		if ending == "released" {
			s.releaseWithUnfinished(p, false)
		}

		s.waitForExpiry(2 * driver.FenceMemory)
		other := withNewToken(p)
		other.Fingerprint = fingerprint("second")
		s.wantDecision(driver.DecisionInFlight, other)
		s.wantGranted(withNewToken(p))
	}
	s.wantFormerStepsToReserveNothing()
}

// wantFormerStepsToReserveNothing checks that only the steps of the open generation reserve a key.
func (s *suite) wantFormerStepsToReserveNothing() {
	p := withKeepSteps(atLeastOnceClaim(longDuration), "reused")
	p.Fingerprint = fingerprint("first")
	former := s.wantGranted(p).Generation
	s.finishStep(p.Key, former, "charge")
	s.complete(completeParams(p))
	s.waitForExpiry(longDuration)

	p = withNewToken(p)
	s.wantGranted(p)
	s.finishStep(p.Key, former, "late")
	s.releaseWithUnfinished(p, false)
	s.waitForExpiry(2 * driver.FenceMemory)

	other := withNewToken(p)
	other.Fingerprint = fingerprint("second")
	if res := s.claim(other); res.Decision != driver.DecisionClaimed {
		s.Errorf("another request's claim returned %v, want Claimed, because only a former generation has steps", res.Decision)
	}
}

func stepsKeptNeedsEveryClaim(s *suite) {
	claim := func(p driver.ClaimParams, when string, want bool) int64 {
		res := s.wantGranted(p)
		if res.StepsKept != want {
			s.Errorf("%s, StepsKept is %v, want %v", when, res.StepsKept, want)
		}
		return res.Fence
	}

	p := withKeepSteps(atLeastOnceClaim(time.Millisecond), "key")
	claim(p, "in the first claim", true)
	s.waitForExpiry(p.Lease)

	p = withKeepSteps(atMostOnceClaim(longDuration), "key")
	claim(p, "after an expired lease", true)
	s.renew(p, 2*longDuration)
	s.release(p)

	p = withNewToken(p)
	fence := claim(p, "after a release", true)
	s.complete(uncertainCompleteParams(p))
	s.wantResolved(p, fence, driver.ResolveNotRun)

	p = withNewToken(p)
	claim(p, "after an unknown outcome", true)
	s.release(p)

	earlier := atMostOnceClaim(longDuration)
	claim(earlier, "in a claim without KeepSteps", false)
	s.release(earlier)
	claim(withNewToken(p), "after a claim without KeepSteps", false)
}
