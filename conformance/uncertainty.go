package conformance

import (
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

var uncertaintyCases = []testCase{
	{
		"uncertainty/reconciling-takes-by-the-fence",
		"A claim whose Over is the fence of an uncertain record takes it over, with the same generation, the next attempt, a " +
			"higher fence and TookOver.",
		needs{declaresAtMostOnce, reconciling}, reconcilingTakes,
	},
	{
		"uncertainty/another-fence-takes-nothing",
		"A claim whose Over is another fence than that of the uncertain record returns DecisionUncertain and changes nothing.",
		needs{declaresAtMostOnce, reconciling}, anotherFenceTakesNothing,
	},
	{
		"uncertainty/only-uncertain-records-are-reconciled",
		"A claim with Over takes over neither a key whose lease lasts nor a completed one.",
		needs{declaresAtMostOnce, reconciling}, onlyUncertainIsReconciled,
	},
	{
		"uncertainty/one-of-many-reconciles",
		"Of many claims whose Over is the fence of the same uncertain record, exactly one is granted.",
		needs{declaresAtMostOnce, reconciling}, oneReconciles,
	},
	{
		"uncertainty/old-owner-is-lost-after-reconciling",
		"After a claim with Over, calls of the previous owner return ErrLost, and the key is uncertain again when the lease of " +
			"the new claim expires.",
		needs{declaresAtMostOnce, reconciling}, oldOwnerIsLost,
	},
}

// withOver returns a copy of p with a new token, and with Over set to fence.
func withOver(p driver.ClaimParams, fence int64) driver.ClaimParams {
	p = withNewToken(p)
	p.Over = fence
	return p
}

func reconcilingTakes(s *suite) {
	for _, how := range []string{"expired", "completed to uncertain"} {
		p := atMostOnce(time.Millisecond)
		p.Key = key(how)
		won := s.wantGranted(p)
		if how == "expired" {
			s.waitOut(p.Lease)
		} else {
			s.complete(toUncertain(p))
		}
		p.Lease = longDuration
		rec := withOver(p, won.Fence)
		res := s.wantGranted(rec)
		if res.Generation != won.Generation || res.Attempt != 2 || res.Fence <= won.Fence || !res.TookOver {
			s.Errorf("%s: generation %d, attempt %d, fence %d, TookOver %v; want %d, 2, above %d, TookOver",
				how, res.Generation, res.Attempt, res.Fence, res.TookOver, won.Generation, won.Fence)
		}
		s.wantDecision(driver.DecisionInFlight, withOver(p, won.Fence))
		s.complete(completeParams(rec))
		s.wantDecision(driver.DecisionCompleted, withNewToken(p))
	}
}

func anotherFenceTakesNothing(s *suite) {
	p, won := s.uncertainClaim()
	s.wantRecordUnchanged(p, func() {
		for _, fence := range []int64{won.Fence - 1, won.Fence + 1, 1} {
			s.wantDecision(driver.DecisionUncertain, withOver(p, fence))
		}
	})
}

func onlyUncertainIsReconciled(s *suite) {
	p := atMostOnce(longDuration)
	won := s.wantGranted(p)
	s.wantRecordUnchanged(p, func() { s.wantDecision(driver.DecisionInFlight, withOver(p, won.Fence)) })
	s.complete(completeParams(p))
	s.wantRecordUnchanged(p, func() { s.wantDecision(driver.DecisionCompleted, withOver(p, won.Fence)) })
}

func oneReconciles(s *suite) {
	p, won := s.uncertainClaim()
	p.Lease = longDuration
	handles := s.handles(4)
	var granted atomic.Int32
	s.parallel(32, func(i int) {
		switch d := s.claimOn(handles[i%len(handles)], withOver(p, won.Fence)).Decision; d {
		case driver.DecisionClaimed:
			granted.Add(1)
		case driver.DecisionInFlight:
		default:
			s.Errorf("the decision is %v, want Claimed or InFlight", d)
		}
	})
	if n := granted.Load(); n != 1 {
		s.Errorf("%d claims with Over were granted, want 1", n)
	}
}

func oldOwnerIsLost(s *suite) {
	p, won := s.uncertainClaim()
	rec := withOver(p, won.Fence)
	now := s.wantGranted(rec)
	s.wantErrLost(p, "Complete", "Release", "Renew")
	s.waitOut(rec.Lease)
	if res := s.wantDecision(driver.DecisionUncertain, withNewToken(p)); res.Fence != now.Fence {
		s.Errorf("the uncertain record has fence %d, want that of the claim with Over, %d", res.Fence, now.Fence)
	}
	s.wantDecision(driver.DecisionUncertain, withOver(p, won.Fence))
}
