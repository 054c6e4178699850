package idemmemory

import (
	"bytes"
	"context"
	"fmt"

	"github.com/idem-go/idem/driver"
)

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (res driver.ClaimResult, err error) {
	if err := p.Validate(); err != nil {
		return res, err
	}
	if err := ctx.Err(); err != nil {
		return res, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now() // after the lock, because a lease begins when it is granted
	r := s.find(p.Key)
	if r == nil {
		if !s.makeRoom(now) {
			return res, errFull
		}
		r = s.add(p.Key)
	}
	if int(r.format) > p.Format {
		return res, driver.ErrNewerFormat
	}
	own := r.token == p.Token
	state, _ := r.at(now)
	switch {
	case own && r.state == driver.StateClaimed:
		return r.answer(now, driver.DecisionClaimed, own), nil
	case own && r.state == driver.StateReleased:
		return res, driver.ErrLost
	case !r.free(now, state, p):
		return r.answer(now, decisions[state], own), nil
	}
	if state == 0 {
		s.dropSteps(r)
	}
	before := r.grant(now, state, p)
	s.schedule(r, true)
	s.enqueue(now, r)
	res = r.answer(now, driver.DecisionClaimed, false)
	res.Fingerprint = before
	return res, nil
}

var errFull = fmt.Errorf("%w: the store is full of records that it must keep: raise WithMaxRecords, or shorten WithRetention", driver.ErrBusy)

var decisions = [...]driver.Decision{
	driver.StateClaimed:   driver.DecisionInFlight,
	driver.StateCompleted: driver.DecisionCompleted,
	driver.StateUncertain: driver.DecisionUncertain,
	driver.StateExpired:   driver.DecisionExpired,
	driver.StateReleased:  driver.DecisionInFlight, // for a claim with another fingerprint
}

// free reports whether the claim may be granted, given the record's current state.
func (r *record) free(now instant, state driver.State, p driver.ClaimParams) bool {
	if state != 0 && p.SameInput && r.input() != nil && !bytes.Equal(r.input(), p.Input) {
		return false
	}
	switch state {
	case driver.StateClaimed, driver.StateReleased:
		return (now >= r.end || state == driver.StateReleased) &&
			(driver.SameFingerprint(r.fingerprint, p.Fingerprint) || !r.halfDone() && now >= r.end.after(driver.FenceMemory))
	case driver.StateUncertain:
		return p.Over == r.fence
	case driver.StateCompleted, driver.StateExpired:
		return false
	default:
		return true
	}
}

// grant makes the claim the owner of the record, which was in the given state. It returns the previous
// fingerprint of the record.
func (r *record) grant(now instant, state driver.State, p driver.ClaimParams) []byte {
	r.fence = max(r.fence+1, int64(now)/1000)
	if state == 0 {
		r.generation, r.attempt, r.fingerprint = r.fence, 0, nil
		r.outcome = nil
		r.stepsKept = true
	}
	r.stepsKept = r.stepsKept && p.KeepSteps
	r.resolved = r.resolved && state == driver.StateReleased
	r.attempt++
	r.tookOver = state == driver.StateClaimed || state == driver.StateUncertain || r.input() != nil
	before := r.fingerprint
	if len(p.Fingerprint) > 0 {
		r.fingerprint = p.Fingerprint
	}
	if len(p.Input) > 0 {
		r.outcome = p.Input
	}
	r.state, r.token, r.owner = driver.StateClaimed, p.Token, p.Owner
	r.onLapse, r.guarantee = p.OnLapse, p.Guarantee
	r.setFormat(p.Format)
	r.retention, r.tombstone = p.Retention, p.Tombstone
	r.claimedAt, r.end = now, now.after(p.Lease)
	return before
}

// answer returns the result of a claim with the decision d.
func (r *record) answer(now instant, d driver.Decision, own bool) (res driver.ClaimResult) {
	res.Decision, res.Own = d, own
	res.Fence, res.Generation, res.Attempt = r.fence, r.generation, int(r.attempt)
	res.Fingerprint, res.OnLapse, res.Format = r.fingerprint, r.onLapse, int(r.format)
	res.Input = r.input()
	res.ClaimedAt, res.DecidedAt = r.claimedAt.date(), now.date()
	switch d {
	case driver.DecisionClaimed:
		res.StepsKept = r.stepsKept
		res.TookOver, res.LeaseLeft = r.tookOver, r.end.left(now)
		return res
	case driver.DecisionInFlight:
		res.Owner, res.LeaseLeft = r.owner, r.end.left(now)
		return res
	case driver.DecisionCompleted:
		res.Owner, res.Outcome = r.owner, r.outcome
	case driver.DecisionUncertain:
		res.Owner = r.owner
	case driver.DecisionExpired:
	}
	_, until := r.at(now)
	res.LifeLeft, res.CompletedAt = until.left(now), r.end.date()
	return res
}
