package histories

import (
	"time"

	"github.com/idem-go/idem/driver"
)

// twice is the time that may pass between two readings of the backend's clock in one call, on a busy machine.
const twice = 5 * time.Millisecond

// model contains the rules of [driver.Driver] for one key whose records do not expire.
type model struct {
	precision time.Duration // the precision of the backend's clock
}

// newModel returns the model of a driver. Clocks that differ look like one clock that is coarser by their difference.
func newModel(caps driver.Capabilities) model {
	return model{precision: caps.ClockPrecision + caps.MaxClockSkew}
}

// state is the state of a record, as far as the answers have shown it. It is comparable.
type state struct {
	is      driver.State // zero: there is no record
	token   byte
	onLapse driver.OnLapse
	outcome string

	fingerprint string
	fence       int64 // 0: not known yet
	floor       int64 // the last known fence; later ones are higher
	generation  int64 // 0: not known yet
	attempt     int

	now         time.Duration // the earliest possible time
	first, last time.Duration // the lease ends between these; last may be never
	end         int64         // the end of the lease by the backend's clock, in µs; 0: not known
}

// step returns the possible states of the record after a call with this answer. If the rules do not allow the answer,
// there are none. If there was no answer, there can be several.
func (m model) step(s state, c call, a answer) []state {
	s.now = max(s.now, c.from)
	if s.now > c.to {
		return nil
	}
	var next []state
	if a.unknown() {
		next = append(next, s) // the call did not take effect
	}
	if c.method == claims {
		return append(next, m.claim(s, c, a)...)
	}
	after, ok := m.owned(s, c, a)
	if ok {
		next = append(next, after)
	}
	return next
}

// steps returns the possible states after the call, if the record was in one of the given states.
func (m model) steps(states []state, c call, a answer) (next []state) {
	for _, s := range states {
		next = append(next, m.step(s, c, a)...)
	}
	return next
}

// owned handles the calls that only the owner of a claim may make.
func (m model) owned(s state, c call, a answer) (state, bool) {
	owns := s.token == c.token
	claimed := owns && s.is == driver.StateClaimed
	already := owns && (c.method == completes || c.method == doubts) && (s.is == driver.StateCompleted || s.is == driver.StateUncertain)
	released := owns && c.method == releases && s.is == driver.StateReleased
	if ok := claimed || already || released; !a.unknown() && (ok == a.lost || ok && already != a.already) || a.unknown() && !claimed {
		return s, false
	}
	if !claimed {
		return s, true
	}
	switch c.method {
	case completes:
		s.is, s.outcome = driver.StateCompleted, c.outcome
	case doubts:
		s.is = driver.StateUncertain
	case releases:
		s.is = driver.StateReleased
	case renews:
		first, last := m.lease(c)
		s.first, s.last, s.end = max(s.first, first), max(s.last, last), 0
		if !a.unknown() && a.left < c.lease-(c.to-c.from)-m.blur() {
			return s, false
		}
	case claims:
	}
	return s, true
}

// lease returns the earliest and the latest end of the lease that the call sets. The lease begins at some moment
// during the call, perhaps before other calls see it.
func (m model) lease(c call) (first, last time.Duration) {
	first = c.from + c.lease - 2*m.precision // the clock advances only in steps of m.precision
	if c.to == never {
		return first, never
	}
	return first, c.to + c.lease + 2*m.precision
}

// blur returns the tolerance for durations that the driver reports.
func (m model) blur() time.Duration { return twice + 2*m.precision }

// lapsed returns the state after the lease has expired, and whether it can have expired before the end of the call.
func (s state) lapsed(c call) (state, bool) {
	s.now = max(s.now, s.first)
	return s, s.now <= c.to
}

// live reports whether the lease may still be valid.
func (s state) live(c call) bool { return c.from < s.last }

// told compares the fields in an answer with those that are known, and returns false if they differ. It also records
// the previously unknown fields in the returned state.
func (s state) told(r driver.ClaimResult) (state, bool) {
	if r.Fence == 0 || r.Attempt != s.attempt || s.fence == 0 && r.Fence <= s.floor {
		return s, false
	}
	if s.attempt == 1 && s.generation == 0 {
		s.generation = r.Fence // the number of a generation is its first fence
	}
	if s.fence == 0 {
		s.fence, s.floor = r.Fence, r.Fence
	}
	if s.generation == 0 {
		s.generation = r.Generation
	}
	return s, r.Fence == s.fence && r.Generation == s.generation
}
