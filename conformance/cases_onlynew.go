package conformance

import (
	"fmt"
	"time"

	"github.com/idem-go/idem/driver"
)

func onlyNewTakesNothing(s *suite) {
	for _, isReleased := range []bool{false, true} {
		first := withKeyID(atLeastOnceClaim(time.Millisecond), newID())
		first.OnlyNew = true
		won := s.wantGranted(first)
		if again := s.wantGranted(first); !again.Own || !again.OnlyNew || !won.OnlyNew {
			s.Errorf("got %+v and then %+v, want OnlyNew in both, and Own in the second", won, again)
		}
		if isReleased {
			s.release(first)
		}
		s.waitForExpiry(time.Millisecond)

		next := withNewToken(first)
		next.Lease = longDuration
		refusal := s.wantDecision(driver.DecisionInFlight, next)
		if refusal.LeaseLeft != 0 || !refusal.OnlyNew || refusal.Generation != won.Generation {
			s.Errorf("the refusal is %+v, want OnlyNew, no LeaseLeft, and Generation %d", refusal, won.Generation)
		}

		next.OnlyNew = false
		if attempt := s.wantGranted(next).Attempt; attempt != 2 {
			s.Errorf("Attempt is %d after a refusal and a takeover, want 2", attempt)
		}
		s.complete(completeParams(next))
		if replay := s.wantDecision(driver.DecisionCompleted, withNewToken(first)); !replay.OnlyNew {
			s.Errorf("the replay is %+v, want OnlyNew", replay)
		}
	}
}

func onlyNewDescribesTheRecord(s *suite) {
	claimed := func(p driver.ClaimParams) driver.ClaimParams {
		p = withKeyID(p, newID())
		p.Owner, p.Fingerprint = "the first owner", fingerprint("request")
		s.wantGranted(p)
		return p
	}

	held, lapsed := claimed(atMostOnceClaim(longDuration)), claimed(atLeastOnceClaim(time.Millisecond))
	uncertain, notRun := claimed(atMostOnceClaim(time.Millisecond)), claimed(atMostOnceClaim(time.Millisecond))
	released := claimed(atLeastOnceClaim(longDuration))
	s.releaseKeepingOwner(released, driver.ReleaseParams{})
	s.waitForExpiry(time.Millisecond)
	s.wantResolved(notRun, s.inspect(notRun.Key).Record.Fence, driver.ResolveNotRun)

	for _, c := range []struct {
		name     string
		key      driver.Key
		decision driver.Decision
	}{
		{"held", held.Key, driver.DecisionInFlight},
		{"lapsed", lapsed.Key, driver.DecisionInFlight},
		{"released", released.Key, driver.DecisionInFlight},
		{"uncertain", uncertain.Key, driver.DecisionUncertain},
		{"resolved as not run", notRun.Key, driver.DecisionInFlight},
	} {
		p := atLeastOnceClaim(longDuration)
		p.Key, p.OnlyNew, p.Owner = c.key, true, "the next owner"
		res, r := s.wantDecision(c.decision, p), s.inspect(c.key).Record

		const format = "%v under %v, fence %d, generation %d, attempt %d, fingerprint %q, owner %q"
		got := fmt.Sprintf(format, res.State, res.Guarantee, res.Fence, res.Generation, res.Attempt, res.Fingerprint, res.Owner)
		want := fmt.Sprintf(format, r.State, r.Guarantee, r.Fence, r.Generation, r.Attempt, r.Fingerprint, r.Owner)
		if got != want {
			s.Errorf("for a key that is %s, the refusal has %s, but Inspect has %s", c.name, got, want)
		}
	}
}
