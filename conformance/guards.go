package conformance

import (
	"bytes"
	"time"

	"github.com/idem-go/idem/driver"
)

var atMostOnceCases = []testCase{
	{
		"guards/live-guard-is-in-flight",
		"While the lease of an AtMostOnce claim lasts, other claims return DecisionInFlight.",
		needs{declaresAtMostOnce}, liveAtMostOnceClaimIsInFlight,
	},
	{
		"guards/lapsed-guard-is-uncertain",
		"After the lease of an AtMostOnce claim has expired, other claims return DecisionUncertain with its fence and the end " +
			"of its lease, and never take over the key.",
		needs{declaresAtMostOnce}, lapsedAtMostOnceClaimIsUncertain,
	},
	{
		"guards/record-rule-wins",
		"The OnLapse of the record decides: a claim with TakeOver does not take over an AtMostOnce key whose lease has expired.",
		needs{declaresAtMostOnce}, storedUncertainRuleWins,
	},
	{
		"guards/lease-rule-wins",
		"The OnLapse of the record decides: a claim with Uncertain takes over an AtLeastOnce key whose lease has expired, and " +
			"stores its own OnLapse.",
		needs{declaresAtLeastOnce, declaresAtMostOnce}, storedTakeOverRuleWins,
	},
	{
		"guards/late-owner-completes",
		"The owner of an AtMostOnce claim can complete it after its lease has expired, and the outcome is replayed.",
		needs{declaresAtMostOnce}, lateAtMostOnceOwnerCompletes,
	},
	{
		"guards/renewed-guard-is-in-flight-again",
		"The owner of an AtMostOnce claim can renew it after its lease has expired, and then other claims return DecisionInFlight again.",
		needs{declaresAtMostOnce}, renewedAtMostOnceClaimIsInFlight,
	},
	{
		"guards/lapsed-claim-knows-itself",
		"An AtMostOnce claim that is sent again after its lease has expired is granted with Own and no lease left, and does not renew the lease.",
		needs{declaresAtMostOnce}, func(s *suite) { s.lapsedClaimKnowsItself(atMostOnce(time.Millisecond)) },
	},
	{
		"guards/given-back-guard-runs-again",
		"After an AtMostOnce claim was released, the next claim is granted.",
		needs{declaresAtMostOnce}, releasedAtMostOnceKeyRunsAgain,
	},
	{
		"guards/completing-to-uncertain-holds-at-once",
		"As soon as a claim is completed to StateUncertain, other claims return DecisionUncertain for ever, and a second " +
			"completion returns Already.",
		needs{declaresAtMostOnce}, uncertainAtOnce,
	},
	{
		"guards/kept-for-ever",
		"An uncertain record with RetainForever never expires, and Purge does not delete it.",
		needs{declaresAtMostOnce, advanceableClock}, uncertainKeyIsKeptForEver,
	},
	{
		"guards/retention-counts-from-the-lapse",
		"The retention of an uncertain record begins at the end of its lease, and after it the next claim begins a new generation.",
		needs{declaresAtMostOnce}, retentionCountsFromLapse,
	},
	{
		"guards/tombstone-follows-the-retention",
		"After the retention of an uncertain record, claims return DecisionExpired until its tombstone is over.",
		needs{declaresAtMostOnce, tombstones}, uncertainTombstone,
	},
}

func liveAtMostOnceClaimIsInFlight(s *suite) {
	p := atMostOnce(longDuration)
	s.wantGranted(p)
	res := s.wantDecision(driver.DecisionInFlight, withNewToken(p))
	s.wantPositiveAtMost("LeaseLeft", res.LeaseLeft, longDuration)
}

// uncertainClaim returns an AtMostOnce claim whose lease has expired, and its result.
func (s *suite) uncertainClaim() (driver.ClaimParams, driver.ClaimResult) {
	p := atMostOnce(time.Millisecond)
	p.Fingerprint = fingerprint("mine")
	res := s.wantGranted(p)
	s.waitOut(p.Lease)
	return p, res
}

func lapsedAtMostOnceClaimIsUncertain(s *suite) {
	p, won := s.uncertainClaim()
	s.wantRecordUnchanged(p, func() {
		for _, other := range []string{"mine", "other"} {
			dup := withNewToken(p)
			dup.Fingerprint = fingerprint(other)
			res := s.wantDecision(driver.DecisionUncertain, dup)
			if res.Fence != won.Fence || res.LifeLeft != driver.RetainForever || len(res.Outcome) != 0 {
				s.Errorf("fence %d, LifeLeft %v, outcome %q; want %d, RetainForever, none",
					res.Fence, res.LifeLeft, res.Outcome, won.Fence)
			}
			if !bytes.Equal(res.Fingerprint, p.Fingerprint) {
				s.Errorf("the stored fingerprint is %q, want %q", res.Fingerprint, p.Fingerprint)
			}
			s.wantSameTime("CompletedAt", res.CompletedAt, won.ClaimedAt.Add(max(p.Lease, s.caps.ClockPrecision)))
		}
	})
}

func storedUncertainRuleWins(s *suite) {
	p, _ := s.uncertainClaim()
	taker := atLeastOnce(longDuration)
	taker.Fingerprint = p.Fingerprint
	s.wantRecordUnchanged(p, func() { s.wantDecision(driver.DecisionUncertain, taker) })
}

func storedTakeOverRuleWins(s *suite) {
	s.wantGranted(atLeastOnce(time.Millisecond))
	s.waitOut(time.Millisecond)
	p := atMostOnce(time.Millisecond)
	if res := s.wantGranted(p); !res.TookOver || res.OnLapse != driver.Uncertain {
		s.Errorf("TookOver %v, OnLapse %v; want TookOver, Uncertain", res.TookOver, res.OnLapse)
	}
	s.waitOut(p.Lease)
	s.wantDecision(driver.DecisionUncertain, atLeastOnce(longDuration))
}

func lateAtMostOnceOwnerCompletes(s *suite) {
	p, _ := s.uncertainClaim()
	s.wantDecision(driver.DecisionUncertain, withNewToken(p))
	s.complete(completeParams(p))
	if res := s.wantDecision(driver.DecisionCompleted, withNewToken(p)); !bytes.Equal(res.Outcome, testOutcome) {
		s.Errorf("the outcome is %q, want %q", res.Outcome, testOutcome)
	}
}

func renewedAtMostOnceClaimIsInFlight(s *suite) {
	p, _ := s.uncertainClaim()
	s.renew(p, longDuration)
	s.wantDecision(driver.DecisionInFlight, withNewToken(p))
}

func releasedAtMostOnceKeyRunsAgain(s *suite) {
	p := atMostOnce(longDuration)
	s.wantGranted(p)
	s.release(p)
	if res := s.wantGranted(withNewToken(p)); res.TookOver || res.Attempt != 2 {
		s.Errorf("TookOver %v, attempt %d; want no takeover, attempt 2", res.TookOver, res.Attempt)
	}
}

func uncertainAtOnce(s *suite) {
	p := atMostOnce(longDuration)
	won := s.wantGranted(p)
	done := s.complete(toUncertain(p))
	s.wantRecordUnchanged(p, func() {
		res := s.wantDecision(driver.DecisionUncertain, withNewToken(p))
		s.wantSameTime("CompletedAt", res.CompletedAt, done.CompletedAt)
		if res.Fence != won.Fence || len(res.Outcome) != 0 || res.LifeLeft != driver.RetainForever {
			s.Errorf("fence %d, outcome %q, LifeLeft %v; want %d, none, RetainForever",
				res.Fence, res.Outcome, res.LifeLeft, won.Fence)
		}
		if !s.complete(completeParams(p)).Already {
			s.Errorf("the second completion did not return Already")
		}
		s.wantErrLost(p, "Renew", "Release")
	})
}

func uncertainKeyIsKeptForEver(s *suite) {
	p, _ := s.uncertainClaim()
	second := withNewToken(p)
	second.Key = key("completed to uncertain")
	s.wantGranted(second)
	s.complete(toUncertain(second))
	for range 3 {
		s.waitOut(1000 * time.Hour)
		if _, ok := driver.As[driver.Purger](s.d); ok {
			s.purge(100)
		}
		s.wantDecision(driver.DecisionUncertain, withNewToken(p))
		s.wantDecision(driver.DecisionUncertain, withNewToken(second))
	}
}

func retentionCountsFromLapse(s *suite) {
	p := atMostOnce(s.shortDuration())
	p.Retention = 200 * time.Millisecond
	sent := s.now()
	won := s.wantGranted(p)
	s.waitOut(p.Lease)
	s.wantFreeAfter(p.Lease+p.Retention, sent, driver.DecisionUncertain, func() driver.ClaimResult {
		res := s.claim(withNewToken(p))
		if res.Decision == driver.DecisionUncertain {
			s.wantPositiveAtMost("LifeLeft", res.LifeLeft, p.Retention)
		} else if res.Generation != res.Fence || res.Attempt != 1 || res.Fence <= won.Fence || res.TookOver {
			s.Errorf("the claim after the retention is %+v, want a new generation with a higher fence", res)
		}
		return res
	})
}

func uncertainTombstone(s *suite) {
	p := atMostOnce(time.Millisecond)
	p.Retention, p.Tombstone = time.Millisecond, 300*time.Millisecond
	sent := s.now()
	s.wantGranted(p)
	s.waitOut(p.Lease + p.Retention)
	s.wantFreeAfter(p.Lease+p.Retention+p.Tombstone, sent, driver.DecisionExpired, func() driver.ClaimResult {
		return s.claim(withNewToken(p))
	})
}
