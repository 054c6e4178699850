package minimal

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// record is what the store keeps for one key.
type record struct {
	state       driver.State // as last written, so it's still StateClaimed after a crash
	token       driver.Token
	owner       string
	onLapse     driver.OnLapse
	format      int
	fingerprint []byte
	outcome     []byte
	fence       int64
	generation  int64
	attempt     int
	tookOver    bool
	claimedAt   time.Time
	end         time.Time     // when the lease expires, or when the claim was completed or released
	retention   time.Duration // counts from end
}

// mayRunAgain reports whether a retry may run the function once the claim is over.
func (r record) mayRunAgain() bool {
	return r.state == driver.StateReleased || r.state == driver.StateClaimed && r.onLapse == driver.TakeOver
}

// expired reports whether the key counts as new again.
func (r record) expired(now time.Time) bool {
	if r.mayRunAgain() {
		// Even with a short retention, the retry of a crashed run mustn't look like the first
		// attempt.
		return now.Sub(r.end) >= max(r.retention, driver.FenceMemory)
	}
	return now.Sub(r.end) >= r.retention
}

func (r record) lifeLeft(now time.Time) time.Duration {
	if r.retention == driver.RetainForever {
		return driver.RetainForever
	}
	return max(r.retention-now.Sub(r.end), 0)
}

func (r record) result(decision driver.Decision, resent bool, now time.Time) driver.ClaimResult {
	result := driver.ClaimResult{
		Decision:    decision,
		Own:         resent,
		TookOver:    r.tookOver && decision == driver.DecisionClaimed,
		Fence:       r.fence,
		Generation:  r.generation,
		Attempt:     r.attempt,
		Owner:       r.owner,
		Fingerprint: r.fingerprint,
		Outcome:     r.outcome,
		OnLapse:     r.onLapse,
		Format:      r.format,
		ClaimedAt:   r.claimedAt,
		DecidedAt:   now,
	}
	if decision == driver.DecisionClaimed || decision == driver.DecisionInFlight {
		result.LeaseLeft = max(r.end.Sub(now), 0)
	} else {
		result.LifeLeft = r.lifeLeft(now)
		result.CompletedAt = r.end
	}
	return result
}
