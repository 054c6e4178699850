package idemsql

import (
	"bytes"

	"github.com/idem-go/idem/driver"
)

// verdict says what an existing record means for a claim. A verdict either holds the result to return to the caller, or
// allows the claim to take over the key.
type verdict struct {
	answer driver.ClaimResult // if the Decision is 0, the claim may take over the key

	fresh        bool // a new generation begins
	tookOver     bool
	otherRequest bool   // the claim has another fingerprint, so it gets the key only if no step has finished
	fingerprint  []byte // the fingerprint that the record gets
	from, until  int64  // the claim may take over the key while from < now <= until
}

// judge evaluates a claim of a key that has a record. It does not grant the claim: the statement that takes over the
// key checks again that the record has not changed, and that the current time is within the verdict's bounds.
func judge(r *record, p *driver.ClaimParams) (verdict, error) {
	if r.format > int64(p.Format) {
		return verdict{}, driver.ErrNewerFormat
	}
	if err := r.check(); err != nil {
		return verdict{}, err
	}
	own := bytes.Equal(r.token, p.Token[:])
	state, until := r.at()
	switch {
	case own && r.state == driver.StateClaimed:
		return verdict{answer: r.answer(driver.DecisionClaimed, own)}, nil
	case own && r.state == driver.StateReleased:
		return verdict{}, driver.ErrLost
	case own && r.state == driver.StateCompleted: // even if the outcome has expired, because the function must not run twice in one call
		return verdict{answer: r.answer(driver.DecisionCompleted, own)}, nil
	case state == 0:
		return verdict{fresh: true, fingerprint: p.Fingerprint, from: r.free(), until: forever}, nil
	case p.SameInput && r.input() != nil && !bytes.Equal(r.input(), p.Input):
		return verdict{answer: r.answer(decisions[state], own)}, nil
	case r.unfinished():
		return r.judgeUnfinished(p), nil
	case state == driver.StateReleased:
		v := r.judgeFree(p, 0, r.endedAt.Int64)
		v.tookOver, v.until = false, until
		return v, nil
	case state == driver.StateClaimed && r.leaseExpired():
		return r.judgeFree(p, r.leaseEnd.Int64, r.leaseEnd.Int64), nil
	case state == driver.StateUncertain && p.Over == r.fence:
		v := r.takeOver(p, 0)
		v.until = until
		if r.state == driver.StateClaimed {
			v.from = r.leaseEnd.Int64
		}
		return v, nil
	}
	return verdict{answer: r.answer(decisions[state], own)}, nil
}

var decisions = [...]driver.Decision{
	driver.StateClaimed:   driver.DecisionInFlight,
	driver.StateCompleted: driver.DecisionCompleted,
	driver.StateUncertain: driver.DecisionUncertain,
	driver.StateExpired:   driver.DecisionExpired,
	driver.StateReleased:  driver.DecisionInFlight,
}

// judgeFree evaluates a claim of a key that was released, or whose [driver.TakeOver] lease has expired. A retry of the
// same request may take the key over after the time given by the parameter from. A different request must wait for
// [driver.FenceMemory] after the release or expiry, whose time is the parameter end.
func (r *record) judgeFree(p *driver.ClaimParams, from, end int64) verdict {
	switch {
	case driver.SameFingerprint(r.fingerprint, p.Fingerprint):
		return r.takeOver(p, from)
	case r.now > end+fenceMemory:
		v := r.takeOver(p, end+fenceMemory)
		v.otherRequest = true
		return v
	}
	return verdict{answer: r.answer(driver.DecisionInFlight, false)}
}

// judgeUnfinished evaluates a claim of an unfinished key. It never grants the key to a claim with another fingerprint,
// however much time has passed.
func (r *record) judgeUnfinished(p *driver.ClaimParams) verdict {
	if !driver.SameFingerprint(r.fingerprint, p.Fingerprint) {
		return verdict{answer: r.answer(driver.DecisionInFlight, false)}
	}
	return r.takeOver(p, r.leaseEnd.Int64)
}

// takeOver returns the verdict that a claim may take over the key.
func (r *record) takeOver(p *driver.ClaimParams, from int64) verdict {
	v := verdict{tookOver: true, fingerprint: p.Fingerprint, from: from, until: forever}
	if len(v.fingerprint) == 0 {
		v.fingerprint = r.fingerprint
	}
	return v
}

// free returns the time at which the record expired, so that its key became free.
func (r *record) free() int64 {
	t := later(r.base(), r.retention)
	if r.state == driver.StateReleased {
		return t
	}
	return later(t, r.tombstone)
}

// answer returns the result of a claim with the decision d.
func (r *record) answer(d driver.Decision, own bool) driver.ClaimResult {
	res := driver.ClaimResult{
		Decision:    d,
		Own:         own,
		Fence:       r.fence,
		Generation:  r.generation,
		Attempt:     r.attempt,
		Fingerprint: r.fingerprint,
		Input:       r.input(),
		OnLapse:     r.onLapse,
		Format:      int(r.format),
		ClaimedAt:   clock(r.claimedAt),
		DecidedAt:   clock(r.now),
	}
	if d == driver.DecisionInFlight || d == driver.DecisionUncertain || d == driver.DecisionCompleted {
		res.Owner = string(r.owner)
	}
	switch d {
	case driver.DecisionClaimed, driver.DecisionInFlight:
		res.TookOver = r.tookOver && d == driver.DecisionClaimed
		res.StepsKept = r.marks&markStepsKept != 0 && d == driver.DecisionClaimed
		res.LeaseLeft = r.left(r.leaseEnd.Int64)
		return res
	case driver.DecisionCompleted:
		res.Outcome = r.outcome
	default:
	}
	state, until := r.at()
	if state == 0 {
		until = r.base()
	}
	res.LifeLeft = r.left(until)
	res.CompletedAt = clock(r.base())
	return res
}
