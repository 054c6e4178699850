package conformance

import (
	"time"

	"github.com/idem-go/idem/driver"
)

var correctingCases = []testCase{
	{
		"correcting/replaces-an-outcome-once",
		"With ResolveParams.From set to StateCompleted, ResolveCompleted replaces the stored outcome and increments Fence, so a second " +
			"correction with the old Fence isn't applied.",
		needs{declaresLeases, isResolver, declaresCorrect}, correctionAppliesOnce,
	},
	{
		"correcting/reopens-a-key",
		"With ResolveParams.From set to StateCompleted, ResolveNotRun reopens a completed key, so the next claim is granted with the " +
			"same Generation and with StepsKept false.",
		needs{declaresLeases, isResolver, declaresCorrect}, notRunReopensCompletedKey,
	},
	{
		"correcting/compares-the-state",
		"ResolveCompleted, ResolveNotRun, and ResolveForget aren't applied if ResolveParams.From names a state that the record isn't in, " +
			"or if it names StateClaimed while the lease is still active.",
		needs{declaresLeases, isResolver, declaresCorrect}, correctionChecksFromState,
	},
	{
		"correcting/ends-an-unfinished-key",
		"If Unfinished lists a key that was released or whose lease expired, ResolveCompleted with From set to the record's state " +
			"completes the key and removes it from the list.",
		needs{declaresAtLeastOnce, isResolver, isResumer, declaresCorrect}, correctionEndsUnfinishedKey,
	},
	{
		"correcting/giving-up-is-no-run",
		"ResolveGiveUp moves a released key that Unfinished lists to StateUncertain with RetainForever and removes it from the list, but " +
			"keeps its Input, Attempt, and ClaimedAt.",
		needs{declaresAtLeastOnce, isResolver, isResumer, declaresCorrect}, giveUpKeepsAttemptAndInput,
	},
	{
		"correcting/discards-no-readable-record",
		"If a record is readable or doesn't exist, ResolveDiscard, which is meant for corrupt records, changes nothing and returns the " +
			"record's State and Fence, if any.",
		needs{declaresLeases, isResolver, declaresCorrect}, discardSkipsReadableRecord,
	},
	{
		"correcting/retain-keeps-the-time",
		"Extending an outcome's retention with ResolveRetain doesn't change its CompletedAt.",
		needs{declaresLeases, isResolver, declaresCorrect}, retainKeepsCompletedAt,
	},
}

func correctionParams(p driver.ClaimParams, fence int64, from driver.State, a driver.ResolveAction) driver.ResolveParams {
	r := resolveParams(p, fence, a)
	r.From = from
	return r
}

// wantCorrectionApplied calls Resolve, and checks that the action is applied.
func (s *suite) wantCorrectionApplied(p driver.ResolveParams) {
	if res := s.resolve(p); !res.Applied {
		s.Fatalf("Resolve did not apply %v from state %v; the record has state %v and fence %d", p.Action, p.From, res.State, res.Fence)
	}
}

func correctionAppliesOnce(s *suite) {
	p := s.claimParams()
	won := s.wantGranted(p)
	s.complete(completeParams(p))

	replace := correctionParams(p, won.Fence, driver.StateCompleted, driver.ResolveCompleted)
	s.wantCorrectionApplied(replace)
	replace.Outcome = []byte("too late")
	s.wantResolveRefused(replace, driver.StateCompleted, won.Fence+1)
	if res := s.wantDecision(driver.DecisionCompleted, withNewToken(p)); string(res.Outcome) != "resolved" {
		s.Errorf("the outcome is %q, want the first correction's outcome", res.Outcome)
	}
}

func notRunReopensCompletedKey(s *suite) {
	p := s.claimParams()
	p.KeepSteps = isStepKeeper.isMet(s)
	won := s.wantGranted(p)
	s.complete(completeParams(p))

	s.wantCorrectionApplied(correctionParams(p, won.Fence, driver.StateCompleted, driver.ResolveNotRun))
	if res := s.wantGranted(withNewToken(p)); res.Generation != won.Generation || res.StepsKept || len(res.Input) > 0 {
		s.Errorf("the next claim returned %+v, want the generation %d without StepsKept or an input", res, won.Generation)
	}
}

func correctionChecksFromState(s *suite) {
	p := s.claimParams()
	won := s.wantGranted(p)
	for _, a := range allActions {
		s.wantResolveRefused(correctionParams(p, won.Fence, driver.StateClaimed, a), driver.StateClaimed, won.Fence)
	}

	s.complete(completeParams(p))
	for _, a := range allActions {
		s.wantResolveRefused(correctionParams(p, won.Fence, driver.StateUncertain, a), driver.StateCompleted, won.Fence)
	}
}

// makeUnfinishedKey leaves a key unfinished in StateClaimed or StateReleased, and returns its
// claim.
func (s *suite) makeUnfinishedKey(state driver.State) (driver.ClaimParams, driver.ClaimResult) {
	p := resumableClaim(state.String(), time.Millisecond)
	won := s.wantGranted(p)
	if state == driver.StateReleased {
		s.releaseWithUnfinished(p, true)
	}
	s.waitForExpiry(s.shortDuration())
	return p, won
}

func correctionEndsUnfinishedKey(s *suite) {
	for _, state := range []driver.State{driver.StateClaimed, driver.StateReleased} {
		p, won := s.makeUnfinishedKey(state)
		s.wantCorrectionApplied(correctionParams(p, won.Fence, state, driver.ResolveCompleted))
		s.wantUnfinished("after it was resolved")
		s.wantDecision(driver.DecisionCompleted, withNewToken(p))
	}
}

func giveUpKeepsAttemptAndInput(s *suite) {
	p, won := s.makeUnfinishedKey(driver.StateReleased)
	s.wantCorrectionApplied(correctionParams(p, won.Fence, driver.StateReleased, driver.ResolveGiveUp))
	s.waitForExpiry(0)
	s.wantUnfinished("after giving up")

	res := s.wantDecision(driver.DecisionUncertain, withNewToken(p))
	s.wantSameTime("ClaimedAt", res.ClaimedAt, won.ClaimedAt)
	if res.Attempt != 1 || res.LifeLeft != driver.RetainForever {
		s.Errorf("attempt %d, LifeLeft %v; want 1, RetainForever", res.Attempt, res.LifeLeft)
	}

	s.wantResolved(p, res.Fence, driver.ResolveNotRun)
	s.waitForExpiry(0)
	s.wantUnfinished("after it was resolved as not run", p.Key.ID)
}

func discardSkipsReadableRecord(s *suite) {
	p := s.claimParams()
	s.wantResolveRefused(resolveParams(p, 0, driver.ResolveDiscard), 0, 0)
	won := s.wantGranted(p)
	s.complete(completeParams(p))
	s.wantRecordUnchanged(p, func() {
		s.wantResolveRefused(resolveParams(p, won.Fence, driver.ResolveDiscard), driver.StateCompleted, won.Fence)
	})
}

func retainKeepsCompletedAt(s *suite) {
	p := s.claimParams()
	retain := resolveParams(p, s.wantGranted(p).Fence, driver.ResolveRetain)
	retain.Retention = 3 * longDuration
	s.complete(completeParams(p))
	s.waitForExpiry(0)
	s.wantRecordUnchanged(p, func() { s.wantCorrectionApplied(retain) })
}
