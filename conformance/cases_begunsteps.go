package conformance

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

var keepsBegunSteps = needs{declaresAtLeastOnce, isInspector, isStepKeeper, isBegunStepKeeper}

var begunStepCases = []testCase{
	{
		"steps/are-found-once-they-begin",
		"BegunSteps returns the record of each step of the given key and Generation exactly once, whether the step is running, was " +
			"released, or finished, and returns none from other keys or generations.",
		keepsBegunSteps, begunStepsAreFound,
	},
	{
		"steps/are-found-for-weeks",
		"BegunSteps still returns a released step shortly before BegunStepLife has passed, even if Purge runs.",
		append(needs{harnessCanAdvanceClock}, keepsBegunSteps...), begunStepsAreFoundForWeeks,
	},
	{
		"steps/that-may-be-missing-are-admitted",
		"BegunSteps sets Partial unless it returns every step, as after a claim without KeepBegunSteps or if IDPrefix is empty.",
		keepsBegunSteps, missingStepsAreAdmitted,
	},
	{
		"steps/that-began-are-kept-once-finished",
		"A step that is completed with StepBegun is returned by Steps, and is replayed after its own retention period ends.",
		keepsBegunSteps, begunStepIsKeptOnceFinished,
	},
	{
		"steps/release-can-replace-the-owner",
		"A BegunStepKeeper keeps ReleaseParams.Owner instead of the claim's Owner, whether or not the record has an Input.",
		keepsBegunSteps, releaseCanReplaceTheOwner,
	},
	{
		"inspect/shows-when-a-released-key-was-claimed",
		"Inspect shows the ClaimedAt of a released record's last claim, from which a step with a lookup counts its wait.",
		needs{declaresAtLeastOnce, isInspector}, releasedRecordShowsClaimedAt,
	},
}

// trackedCall is a claimed key whose steps are claimed as the engine claims them for a BegunStepKeeper.
type trackedCall struct {
	*suite

	parent driver.ClaimParams
	params driver.BegunStepsParams
}

func (s *suite) beginTrackedCall(id string) *trackedCall {
	p := withKeepSteps(atLeastOnceClaim(severalWeeks), id)
	p.KeepBegunSteps = true
	c := &trackedCall{suite: s, parent: p, params: driver.BegunStepsParams{Key: p.Key, Scope: "steps"}}
	return c.inGeneration(s.wantGranted(p).Generation)
}

func (c *trackedCall) inGeneration(generation int64) *trackedCall {
	other := *c
	other.params.Generation = generation
	other.params.IDPrefix = fmt.Sprintf("%s,%d,", c.params.Key.ID, generation)
	return &other
}

func (c *trackedCall) stepClaim(name string) driver.ClaimParams {
	p := atLeastOnceClaim(longDuration)
	p.Key = driver.Key{Scope: c.params.Scope, ID: c.params.IDPrefix + name}
	p.Step = &driver.StepOf{Key: c.params.Key, Generation: c.params.Generation, Name: name}
	return p
}

func (c *trackedCall) beginStep(name string) driver.ClaimParams {
	p := c.stepClaim(name)
	c.wantGranted(p)
	return p
}

func (c *trackedCall) finishBegunStep(step driver.ClaimParams, retention time.Duration) {
	p := completeParams(step)
	p.Retention, p.Step, p.StepBegun = retention, step.Step, true
	c.complete(p)
}

// releaseAs releases a claim for several weeks, under a new owner.
func (s *suite) releaseAs(p driver.ClaimParams, owner string) {
	release := driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: severalWeeks, Unfinished: true, KeepOwner: true, Owner: owner}
	if _, err := s.d.Release(s.ctx, release); err != nil {
		s.Fatalf("Release returned %v", err)
	}
}

// begunSteps returns the call's steps by their keys.
func (c *trackedCall) begunSteps() (steps map[driver.Key]driver.Record, isPartial bool) {
	keeper, _ := driver.As[driver.BegunStepKeeper](c.d)
	res, err := keeper.BegunSteps(c.ctx, c.params)
	if err != nil {
		c.Fatalf("BegunSteps returned %v", err)
	}

	steps = map[driver.Key]driver.Record{}
	for _, step := range res.Steps {
		if _, isRepeat := steps[step.Key]; isRepeat {
			c.Errorf("BegunSteps returned the step %q twice", step.Key.ID)
		}
		steps[step.Key] = step
	}
	return steps, res.Partial
}

// wantBegunSteps checks that BegunSteps returns exactly these steps, as Inspect shows them.
func (c *trackedCall) wantBegunSteps(want ...driver.ClaimParams) {
	got, isPartial := c.begunSteps()
	if isPartial || len(got) != len(want) {
		c.Errorf("BegunSteps returned Partial %v and the steps %v, want %d steps without Partial", isPartial, slices.Collect(maps.Keys(got)), len(want))
	}
	for _, step := range want {
		listed, shown := got[step.Key], c.inspect(step.Key).Record
		if listed.State != shown.State || listed.Attempt != shown.Attempt || listed.Owner != shown.Owner {
			c.Errorf("BegunSteps returned %+v for the step %q, want what Inspect shows, %+v", listed, step.Key.ID, shown)
		}
	}
}

func begunStepsAreFound(s *suite) {
	c := s.beginTrackedCall("order-1")
	c.wantBegunSteps()

	running, released, finished := c.beginStep("running"), c.beginStep("\xff\x00released"), c.beginStep("finished")
	s.releaseAs(released, "its note")
	c.finishBegunStep(finished, severalWeeks)
	s.wantDecision(driver.DecisionCompleted, withNewToken(finished))
	retried := c.beginStep("retried")
	s.release(retried)
	s.wantGranted(withNewToken(retried))
	c.inGeneration(c.params.Generation - 1).beginStep("of an earlier generation")

	long := s.beginTrackedCall("order-10")
	many := make([]driver.ClaimParams, manySteps)
	for i := range many {
		many[i] = long.beginStep(fmt.Sprint("step ", i))
	}

	s.releaseAs(c.parent, "")
	s.wantGranted(withNewToken(c.parent))
	c.wantBegunSteps(running, released, finished, retried)
	long.wantBegunSteps(many...)
}

func begunStepsAreFoundForWeeks(s *suite) {
	c := s.beginTrackedCall("order")
	step := c.beginStep("charge")
	s.releaseAs(step, "its note")
	s.releaseAs(c.parent, "")

	s.waitForExpiry(driver.BegunStepLife - 24*time.Hour)
	if isPurger.isMet(s) {
		s.purge(100)
	}
	c.wantBegunSteps(step)
}

func missingStepsAreAdmitted(s *suite) {
	wantFoundOrPartial := func(c *trackedCall, step driver.ClaimParams, when string) {
		if steps, isPartial := c.begunSteps(); !isPartial && steps[step.Key].State == 0 {
			s.Errorf("%s, BegunSteps returned neither the step nor Partial", when)
		}
	}

	c := s.beginTrackedCall("rolling deployment")
	s.release(c.parent)
	untracked := withNewToken(c.parent)
	untracked.KeepBegunSteps = false
	s.wantGranted(untracked)
	step := c.stepClaim("charge")
	step.Step = nil
	s.wantGranted(step)
	s.release(untracked)
	s.wantGranted(withNewToken(c.parent))
	wantFoundOrPartial(c, step, "after a claim without KeepBegunSteps")

	c = s.beginTrackedCall("long key")
	step = c.beginStep("charge")
	c.params.IDPrefix = ""
	wantFoundOrPartial(c, step, "without an IDPrefix")
	if steps, _ := c.begunSteps(); len(steps) > 1 {
		s.Errorf("without an IDPrefix, BegunSteps returned %d steps, which include another key's", len(steps))
	}
}

func begunStepIsKeptOnceFinished(s *suite) {
	c := s.beginTrackedCall("order")
	step := c.beginStep("charge")
	c.beginStep("unfinished")
	c.finishBegunStep(step, s.shortDuration())

	s.waitForExpiry(s.shortDuration())
	s.wantDecision(driver.DecisionCompleted, withNewToken(step))
	if got := s.listStepNames(c.params.Key, c.params.Generation); !slices.Equal(got, []string{"charge"}) {
		s.Errorf("Steps returned %q, want only the finished step", got)
	}
}

func releaseCanReplaceTheOwner(s *suite) {
	inputs := map[string][]byte{"without an input": nil}
	if isResumer.isMet(s) {
		inputs["with an input"] = []byte("input")
	}
	for name, input := range inKeyOrder(inputs) {
		p := withOwner(atLeastOnceClaim(longDuration), "of the claim")
		p.Key, p.Input = key(name), input
		s.wantGranted(p)
		const want = "of the release \xff"
		s.releaseAs(p, want)
		s.releaseAs(p, want) // as after a lost reply
		if r := s.wantState(p, driver.StateReleased); r.Owner != want {
			s.Errorf("%s: Inspect shows the owner %q, want %q", name, r.Owner, want)
		}
	}
}

func releasedRecordShowsClaimedAt(s *suite) {
	p := atLeastOnceClaim(longDuration)
	for range 2 {
		p = withNewToken(p)
		won := s.wantGranted(p)
		s.release(p)
		s.wantSameTime("ClaimedAt", s.wantState(p, driver.StateReleased).ClaimedAt, won.ClaimedAt)
	}
}
