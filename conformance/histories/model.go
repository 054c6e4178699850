package histories

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// clockReadTolerance is how much time may pass between two readings of the backend's clock within
// one call on a busy machine.
const clockReadTolerance = 5 * time.Millisecond

// model implements the [driver.Driver] rules for a single key whose records don't expire.
type model struct {
	precision time.Duration // the backend's clock precision
}

// newModel returns the model of a driver. It treats clocks that differ by up to MaxClockSkew as one
// clock whose precision is coarser by that amount.
func newModel(caps driver.Capabilities) model {
	return model{precision: caps.ClockPrecision + caps.MaxClockSkew}
}

// recordState is what the driver's responses reveal about a record so far. It's comparable.
type recordState struct {
	status  driver.State // zero if there's no record
	token   byte
	onLapse driver.OnLapse
	outcome string

	fingerprint    string
	fence          int64 // 0 if not known yet
	lastKnownFence int64 // the last known fence; later ones are higher
	generation     int64 // 0 if not known yet
	attempt        int

	now                              time.Duration // the earliest that the last call could have taken effect
	earliestLeaseEnd, latestLeaseEnd time.Duration // the lease ends between these; the latest may be unboundedTime
	backendLeaseEnd                  int64         // when the lease ends by the backend's clock, in µs, or 0 if unknown
}

// step returns the states that the record could be in after a call with this result. There are none
// if the rules don't allow the result, and there can be several if the call's effect is unknown.
func (m model) step(s recordState, c call, result callResult) []recordState {
	s.now = max(s.now, c.start)
	if s.now > c.end {
		return nil
	}
	var next []recordState
	if result.effectIsUnknown() {
		next = append(next, s) // the call did not take effect
	}
	if c.method == methodClaim {
		return append(next, m.claim(s, c, result)...)
	}
	after, ok := m.applyOwnerCall(s, c, result)
	if ok {
		next = append(next, after)
	}
	return next
}

// stepAll applies the call to each of the given states and returns every state that could follow.
func (m model) stepAll(states []recordState, c call, result callResult) (next []recordState) {
	for _, s := range states {
		next = append(next, m.step(s, c, result)...)
	}
	return next
}

// applyOwnerCall handles the calls that only a claim's owner may make.
func (m model) applyOwnerCall(s recordState, c call, result callResult) (recordState, bool) {
	owns := s.token == c.token
	claimed := owns && s.status == driver.StateClaimed
	already := owns && (c.method == methodComplete || c.method == methodCompleteUncertain) &&
		(s.status == driver.StateCompleted || s.status == driver.StateUncertain)
	released := owns && c.method == methodRelease && s.status == driver.StateReleased
	ok := claimed || already || released
	if !result.effectIsUnknown() && (ok == result.lost || ok && already != result.alreadyCompleted) || result.effectIsUnknown() && !claimed {
		return s, false
	}
	if !claimed {
		return s, true
	}
	switch c.method {
	case methodComplete:
		s.status, s.outcome = driver.StateCompleted, c.outcome
	case methodCompleteUncertain:
		s.status = driver.StateUncertain
	case methodRelease:
		s.status = driver.StateReleased
	case methodRenew:
		first, last := m.leaseEndBounds(c)
		s.earliestLeaseEnd, s.latestLeaseEnd, s.backendLeaseEnd = max(s.earliestLeaseEnd, first), max(s.latestLeaseEnd, last), 0
		if !result.effectIsUnknown() && result.leaseLeft < c.lease-(c.end-c.start)-m.tolerance() {
			return s, false
		}
	case methodClaim:
	}
	return s, true
}

// leaseEndBounds returns the earliest and latest times at which the call's lease could end. The
// lease starts at some moment during the call, possibly before other calls can see it.
func (m model) leaseEndBounds(c call) (first, last time.Duration) {
	first = c.start + c.lease - 2*m.precision // the clock advances only in steps of m.precision
	if c.end == unboundedTime {
		return first, unboundedTime
	}
	return first, c.end + c.lease + 2*m.precision
}

// tolerance returns how far off a duration reported by the driver may be.
func (m model) tolerance() time.Duration { return clockReadTolerance + 2*m.precision }

// afterLeaseExpiry returns the state once the lease expires, and reports whether it could have
// expired before the call ended.
func (s recordState) afterLeaseExpiry(c call) (recordState, bool) {
	s.now = max(s.now, s.earliestLeaseEnd)
	return s, s.now <= c.end
}

// leaseMayBeValid reports whether the lease could still have been valid when c started.
func (s recordState) leaseMayBeValid(c call) bool { return c.start < s.latestLeaseEnd }

// mergeClaimResult checks a claim's result against what's already known about the record, and
// returns false if they disagree. The returned state includes any fields that the result revealed.
func (s recordState) mergeClaimResult(r driver.ClaimResult) (recordState, bool) {
	if r.Fence == 0 || r.Attempt != s.attempt || s.fence == 0 && r.Fence <= s.lastKnownFence {
		return s, false
	}
	if s.attempt == 1 && s.generation == 0 {
		s.generation = r.Fence // a generation is numbered after its first fence
	}
	if s.fence == 0 {
		s.fence, s.lastKnownFence = r.Fence, r.Fence
	}
	if s.generation == 0 {
		s.generation = r.Generation
	}
	return s, r.Fence == s.fence && r.Generation == s.generation
}
