package histories

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// clockReadTolerance is the time that may pass between two readings of the backend's clock in one call, on a busy machine.
const clockReadTolerance = 5 * time.Millisecond

// model contains the rules of [driver.Driver] for one key whose records do not expire.
type model struct {
	precision time.Duration // the precision of the backend's clock
}

// newModel returns the model of a driver. It treats clocks that differ by up to MaxClockSkew as one clock whose precision
// is coarser by that amount.
func newModel(caps driver.Capabilities) model {
	return model{precision: caps.ClockPrecision + caps.MaxClockSkew}
}

// recordState is the state of a record, as far as the answers have shown it. It is comparable.
type recordState struct {
	status  driver.State // zero: there is no record
	token   byte
	onLapse driver.OnLapse
	outcome string

	fingerprint    string
	fence          int64 // 0: not known yet
	lastKnownFence int64 // the last known fence; later ones are higher
	generation     int64 // 0: not known yet
	attempt        int

	now                              time.Duration // the earliest time at which the last call can have taken effect
	earliestLeaseEnd, latestLeaseEnd time.Duration // the lease ends between these; the latest may be never
	backendLeaseEnd                  int64         // the end of the lease by the backend's clock, in µs; 0: not known
}

// step returns the possible states of the record after a call with this answer. If the rules do not allow the answer,
// there is no possible state. If the call's result is unknown, there can be several states.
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

// stepAll returns the possible states after the call, if the record was in one of the given states.
func (m model) stepAll(states []recordState, c call, result callResult) (next []recordState) {
	for _, s := range states {
		next = append(next, m.step(s, c, result)...)
	}
	return next
}

// applyOwnerCall handles the calls that only the owner of a claim may make.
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

// leaseEndBounds returns the earliest and the latest end of the lease that the call sets. The lease begins at some moment
// during the call, perhaps before other calls see it.
func (m model) leaseEndBounds(c call) (first, last time.Duration) {
	first = c.start + c.lease - 2*m.precision // the clock advances only in steps of m.precision
	if c.end == unboundedTime {
		return first, unboundedTime
	}
	return first, c.end + c.lease + 2*m.precision
}

// tolerance returns the tolerance for durations that the driver reports.
func (m model) tolerance() time.Duration { return clockReadTolerance + 2*m.precision }

// afterLeaseExpiry returns the state after the lease has expired, and whether it can have expired before the end of the call.
func (s recordState) afterLeaseExpiry(c call) (recordState, bool) {
	s.now = max(s.now, s.earliestLeaseEnd)
	return s, s.now <= c.end
}

// leaseMayBeValid reports whether the lease may still be valid.
func (s recordState) leaseMayBeValid(c call) bool { return c.start < s.latestLeaseEnd }

// mergeClaimResult compares the fields in an answer with those that are known, and returns false if they differ. It also records
// the previously unknown fields in the returned state.
func (s recordState) mergeClaimResult(r driver.ClaimResult) (recordState, bool) {
	if r.Fence == 0 || r.Attempt != s.attempt || s.fence == 0 && r.Fence <= s.lastKnownFence {
		return s, false
	}
	if s.attempt == 1 && s.generation == 0 {
		s.generation = r.Fence // the number of a generation is its first fence
	}
	if s.fence == 0 {
		s.fence, s.lastKnownFence = r.Fence, r.Fence
	}
	if s.generation == 0 {
		s.generation = r.Generation
	}
	return s, r.Fence == s.fence && r.Generation == s.generation
}
