package conformance

import (
	"bytes"
	"time"

	"github.com/idem-go/idem/driver"
)

var erasingCases = []testCase{
	{
		"erasing/purge-erases-expired-outcomes",
		"Once an outcome stored by Complete or Resolve expires, Purge removes its bytes from the store, erasing at most Limit outcomes " +
			"per call, but claims still return DecisionExpired with the fingerprint during any Tombstone period.",
		needs{declaresErase, declaresAtMostOnce, declaresTombstone, isResolver, isPurger, harnessHasContains}, purgeErasesOutcomes,
	},
	{
		"erasing/spares-what-is-retained",
		"Until an outcome expires, ResolveErase isn't applied to it and Purge doesn't erase it, even if it replaced an outcome that would " +
			"have expired by now.",
		needs{declaresErase, declaresLeases, declaresTombstone, isResolver, isPurger}, retainedOutcomeIsNotErased,
	},
	{
		"erasing/resolve-erases-one-outcome",
		"Once a key's outcome expires, ResolveErase removes the outcome's bytes from the store without ending any Tombstone period, and " +
			"it's applied even if it's repeated or its Fence doesn't match.",
		needs{declaresErase, declaresLeases, declaresTombstone, isResolver, harnessHasContains}, resolveErasesOutcome,
	},
	{
		"erasing/takes-the-steps-of-a-free-key",
		"When ResolveForget is applied to a key, or ResolveErase to an expired key, all of that key's step results are removed from the " +
			"store, but a running key keeps its steps even after ResolveErase.",
		needs{declaresErase, declaresAtLeastOnce, isStepKeeper, isResolver, harnessHasContains}, erasingRemovesSteps,
	},
}

// uniqueOutcome returns an outcome that no other record has.
func uniqueOutcome() []byte { return []byte("secret " + newID()) }

// wantStoreContains checks that the text is present in the store, or absent if want is false.
func (s *suite) wantStoreContains(what string, text []byte, want bool) {
	if got := s.h.Contains(s, s.d, text); got != want {
		s.Errorf("Harness.Contains for %s returned %v, want %v", what, got, want)
	}
}

// storeUniqueOutcome completes a new key with an outcome that no other record has.
func (s *suite) storeUniqueOutcome(id string, retention, tombstone time.Duration) (p driver.ClaimParams, fence int64, outcome []byte) {
	p = s.claimParams()
	p.Key = key(id)
	p.Fingerprint = fingerprint(id)
	fence = s.wantGranted(p).Fence

	c := completeParams(p)
	c.Outcome = uniqueOutcome()
	c.Retention = retention
	c.Tombstone = tombstone
	s.complete(c)
	return p, fence, c.Outcome
}

// wantTombstone checks that the key still refuses to run, and that its tombstone has the
// fingerprint of p.
func (s *suite) wantTombstone(p driver.ClaimParams) {
	if got := s.wantDecision(driver.DecisionExpired, withNewToken(p)).Fingerprint; !bytes.Equal(got, p.Fingerprint) {
		s.Errorf("the tombstone has the fingerprint %q, want %q", got, p.Fingerprint)
	}
}

// purgeAll purges in small batches until nothing is left.
func (s *suite) purgeAll() { s.purgeInBatchesOf(2) }

func (s *suite) purgeInBatchesOf(limit int) {
	p, _ := driver.As[driver.Purger](s.d)
	for range 20 {
		res, err := p.Purge(s.ctx, driver.PurgeParams{Limit: limit})
		if err != nil || res.Erased > limit {
			s.Fatalf("Purge with a limit of %d returned %+v, %v", limit, res, err)
		}
		if res.Purged < limit && res.Erased < limit {
			return
		}
	}
	s.Errorf("Purge keeps reporting that there may be more")
}

func purgeErasesOutcomes(s *suite) {
	claims := map[string]driver.ClaimParams{}
	tombstones := map[string]time.Duration{"a": severalWeeks, "b": severalWeeks, "c": driver.RetainForever, "d": driver.RetainForever}
	for id, tombstone := range inKeyOrder(tombstones) {
		p, _, outcome := s.storeUniqueOutcome(id, s.shortDuration(), tombstone)
		claims[string(outcome)] = p
	}

	p, won := s.makeUncertainKey()
	r := resolveParams(p, won.Fence, driver.ResolveCompleted)
	r.Outcome = uniqueOutcome()
	r.Retention = s.shortDuration()
	r.Tombstone = severalWeeks
	s.resolve(r)
	claims[string(r.Outcome)] = p

	s.waitForExpiry(2 * s.shortDuration())
	s.purgeAll()
	for outcome, p := range claims {
		s.wantStoreContains("the expired outcome of "+p.Key.ID, []byte(outcome), false)
		s.wantTombstone(p)
	}
	s.wantAwkwardOutcomesErased()

	if s.h.canAdvanceClock() {
		s.wantPostponedErasures()
	}
}

// wantPostponedErasures checks that a purge that comes too early doesn't make the driver lose track
// of an outcome. Each key is first due after formerLife, and its outcome then lasts for a day.
func (s *suite) wantPostponedErasures() {
	tombstones := map[string]time.Duration{"with a tombstone": driver.RetainForever}
	if s.deletesExpiredOutcome() {
		tombstones["without a tombstone"] = 0
	}

	outcomes := map[string][]byte{}
	for ending, tombstone := range inKeyOrder(tombstones) {
		retained, fence, outcome := s.storeUniqueOutcome("retained "+ending, formerLife, tombstone)
		r := resolveParams(retained, fence, driver.ResolveRetain)
		r.Retention = day
		s.wantCorrectionApplied(r)
		outcomes[retained.Key.ID] = outcome

		replaced, fence, _ := s.storeUniqueOutcome("replaced "+ending, formerLife, tombstone)
		s.wantResolved(replaced, fence, driver.ResolveForget)
		_, _, outcomes[replaced.Key.ID] = s.storeUniqueOutcome(replaced.Key.ID, day, tombstone)
	}

	for _, pause := range []time.Duration{2 * formerLife, severalWeeks} {
		s.waitForExpiry(pause)
		s.purgeIfPossible()
	}
	for id, outcome := range outcomes {
		s.wantStoreContains("the expired outcome that was "+id, outcome, false)
	}
}

// deletesExpiredOutcome reports whether an ordinary record disappears after the clock moves. It
// won't if the store deletes records by a clock that Advance can't move. Reporting that is left to
// the purging/deletes-what-is-over case.
func (s *suite) deletesExpiredOutcome() bool {
	_, _, outcome := s.storeUniqueOutcome("ordinary", formerLife, 0)
	s.waitForExpiry(severalWeeks)
	s.purgeIfPossible()
	return !s.h.Contains(s, s.d, outcome)
}

func retainedOutcomeIsNotErased(s *suite) {
	lasting, fence, outcome := s.storeUniqueOutcome("lasting", severalWeeks, severalWeeks)
	s.wantResolveRefused(resolveParams(lasting, fence, driver.ResolveErase), driver.StateCompleted, fence)

	first, fence, _ := s.storeUniqueOutcome("repeated", s.shortDuration(), severalWeeks)
	s.wantResolved(first, fence, driver.ResolveForget)
	repeated, _, second := s.storeUniqueOutcome("repeated", severalWeeks, severalWeeks)

	s.waitForExpiry(2 * s.shortDuration())
	s.purgeAll()
	for want, p := range map[string]driver.ClaimParams{string(outcome): lasting, string(second): repeated} {
		if got := s.wantDecision(driver.DecisionCompleted, withNewToken(p)).Outcome; string(got) != want {
			s.Errorf("the outcome of %s is %q, want %q", p.Key.ID, got, want)
		}
	}
}

func resolveErasesOutcome(s *suite) {
	_, _, kept := s.storeUniqueOutcome("kept", severalWeeks, 0)
	buried, _, ofBuried := s.storeUniqueOutcome("buried", s.shortDuration(), severalWeeks)
	free, _, ofFree := s.storeUniqueOutcome("free", s.shortDuration(), 0)
	s.waitForExpiry(s.shortDuration())

	for range 2 { // repeat the requests, as after a lost reply
		s.wantResolved(buried, 0, driver.ResolveErase)
		s.wantResolved(free, 0, driver.ResolveErase)
	}
	s.wantStoreContains("an outcome that is retained", kept, true)
	s.wantStoreContains("the outcome under a tombstone", ofBuried, false)
	s.wantStoreContains("the outcome of a free key", ofFree, false)
	s.wantTombstone(buried)
	s.wantGranted(withNewToken(free))
}

func erasingRemovesSteps(s *suite) {
	type call struct {
		p      driver.ClaimParams
		fence  int64
		result []byte // the result that each step stores
	}
	calls := map[string]call{}
	// The key whose steps have to stay is older than one forgotten key, and newer than another.
	for id, steps := range inKeyOrder(map[string]int{"completed": 1, "released": manySteps, "expired": 1, "other": 1}) {
		p := withKeepSteps(atLeastOnceClaim(severalWeeks), id)
		won := s.wantGranted(p)
		result := uniqueOutcome()
		s.finishSteps(p.Key, won.Generation, steps, result)
		calls[id] = call{p: p, fence: won.Fence, result: result}
	}

	lasting := completeParams(calls["completed"].p)
	lasting.Retention = severalWeeks
	s.complete(lasting)
	s.release(calls["released"].p)
	brief := completeParams(calls["expired"].p)
	brief.Retention = s.shortDuration()
	s.complete(brief)
	s.waitForExpiry(s.shortDuration())

	s.wantResolved(calls["completed"].p, calls["completed"].fence, driver.ResolveForget)
	s.wantResolved(calls["released"].p, calls["released"].fence, driver.ResolveForget)
	s.wantResolved(calls["expired"].p, 0, driver.ResolveErase)
	s.resolve(resolveParams(calls["other"].p, 0, driver.ResolveErase)) // this key is still running
	for id, c := range calls {
		s.wantStoreContains("a step of the "+id+" key", c.result, id == "other")
	}
	s.wantAwkwardStepsForgotten()
}
