package histories

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// claim returns the possible states after a claim. There can be several, because the lease may or
// may not have expired.
func (m model) claim(s recordState, c call, result callResult) []recordState {
	switch {
	case s.status == 0:
		return m.grant(s, c, result, false)
	case s.status == driver.StateReleased && s.token == c.token:
		return singleStateIf(s, result.lost)
	case s.status == driver.StateReleased:
		return m.claimFreeKey(s, c, result, false)
	case result.lost || result.effectIsUnknown() && s.status != driver.StateClaimed:
		return nil
	case s.status == driver.StateCompleted:
		r := result.claim
		after, ok := s.mergeClaimResult(r)
		return singleStateIf(after, ok && r.Decision == driver.DecisionCompleted && string(r.Outcome) == s.outcome && r.Own == (s.token == c.token))
	case s.status == driver.StateUncertain:
		after, ok := s.mergeClaimResult(result.claim)
		return singleStateIf(after, ok && result.claim.Decision == driver.DecisionUncertain)
	case s.token == c.token:
		return m.claimWithSameToken(s, c, result)
	}
	return append(m.claimDuringLease(s, c, result), m.claimAfterLease(s, c, result)...)
}

func singleStateIf(s recordState, ok bool) []recordState {
	if !ok {
		return nil
	}
	return []recordState{s}
}

// claimWithSameToken handles a claim that is sent again with the same token.
func (m model) claimWithSameToken(s recordState, c call, result callResult) []recordState {
	if result.effectIsUnknown() {
		return nil // the claim changes nothing
	}
	r := result.claim
	after, ok := s.mergeClaimResult(r)
	ok = ok && r.Decision == driver.DecisionClaimed && r.Own && r.LeaseLeft >= s.earliestLeaseEnd-c.end-m.tolerance()
	return singleStateIf(after, ok && (s.latestLeaseEnd == unboundedTime || r.LeaseLeft <= max(0, s.latestLeaseEnd-c.start)+m.tolerance()))
}

// claimDuringLease handles another caller's claim while the lease is still valid.
func (m model) claimDuringLease(s recordState, c call, result callResult) []recordState {
	if result.effectIsUnknown() || !s.leaseMayBeValid(c) {
		return nil
	}
	r := result.claim
	after, ok := s.mergeClaimResult(r)
	ok = ok && r.Decision == driver.DecisionInFlight && !r.Own
	if s.latestLeaseEnd != unboundedTime {
		ok = ok && r.LeaseLeft <= s.latestLeaseEnd-c.start+m.tolerance()
	}
	if decided := micros(r.DecidedAt); decided != 0 && s.backendLeaseEnd != 0 {
		ok = ok && decided < s.backendLeaseEnd+m.tolerance().Microseconds()
	}
	if after.backendLeaseEnd == 0 && r.LeaseLeft > 0 {
		after.backendLeaseEnd = leaseEndMicros(r)
	}
	return singleStateIf(after, ok)
}

// claimAfterLease handles another caller's claim after the owner's lease expires.
func (m model) claimAfterLease(s recordState, c call, result callResult) []recordState {
	s, ok := s.afterLeaseExpiry(c)
	switch {
	case !ok:
		return nil
	case s.onLapse == driver.Uncertain && !result.effectIsUnknown():
		after, ok := s.mergeClaimResult(result.claim)
		return singleStateIf(after, ok && result.claim.Decision == driver.DecisionUncertain && !result.claim.Own)
	case s.onLapse == driver.Uncertain:
		return nil
	}
	return m.claimFreeKey(s, c, result, true)
}

// claimFreeKey handles a claim on a key that was released or whose lease expired. A claim with a
// different fingerprint is refused.
func (m model) claimFreeKey(s recordState, c call, result callResult, tookOver bool) []recordState {
	switch {
	case driver.SameFingerprint([]byte(s.fingerprint), []byte(c.fingerprint)):
		return m.grant(s, c, result, tookOver)
	case !result.effectIsUnknown():
		after, ok := s.mergeClaimResult(result.claim)
		return singleStateIf(after, ok && result.claim.Decision == driver.DecisionInFlight && result.claim.LeaseLeft == 0)
	}
	return nil
}

// grant returns the state after a claim that the driver has to grant, or nil if the result isn't a
// valid grant.
func (m model) grant(s recordState, c call, result callResult, tookOver bool) []recordState {
	end := s.backendLeaseEnd
	s.earliestLeaseEnd, s.latestLeaseEnd = m.leaseEndBounds(c)
	s.token, s.onLapse, s.outcome, s.fence, s.backendLeaseEnd = c.token, c.onLapse, "", 0, 0
	if s.status == 0 {
		s.generation, s.attempt = 0, 0
	}
	s.attempt++
	s.status = driver.StateClaimed
	if c.fingerprint != "" {
		s.fingerprint = c.fingerprint
	}
	if result.effectIsUnknown() {
		return []recordState{s}
	}
	r := result.claim
	if result.lost || r.Decision != driver.DecisionClaimed || r.Own || r.TookOver != tookOver {
		return nil
	}
	if r.LeaseLeft < c.lease-(c.end-c.start)-m.tolerance() || r.LeaseLeft > c.lease+m.tolerance() {
		return nil
	}
	if decided := micros(r.DecidedAt); tookOver && decided != 0 && end != 0 && decided < end-m.tolerance().Microseconds() {
		return nil
	}
	s.backendLeaseEnd = leaseEndMicros(r)
	after, ok := s.mergeClaimResult(r)
	return singleStateIf(after, ok)
}

// leaseEndMicros returns when the lease ends by the backend's clock, in µs, or 0 if the driver
// doesn't report its time.
func leaseEndMicros(r driver.ClaimResult) int64 {
	if r.DecidedAt.IsZero() {
		return 0
	}
	return r.DecidedAt.Add(r.LeaseLeft).UnixMicro()
}

func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}
