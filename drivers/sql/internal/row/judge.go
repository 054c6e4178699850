package idemsql

import (
	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// verdict says what an existing record means for a claim. A verdict either holds the result to return to the caller, or
// allows the claim to take over the key.
type verdict struct {
	answer driver.ClaimResult // if the Decision is 0, the claim may take over the key

	state        driver.State // of the record; if it is [rules.Free], a new generation begins
	otherRequest bool         // the claim has another fingerprint, so it gets the key only if no step has finished
	from, until  int64        // the claim may take over the key while from < now <= until
}

// judge evaluates a claim of a key that has a record. It does not grant the claim: the statement that takes over the
// key checks again that the record has not changed, and that the current time is within the verdict's bounds.
func judge(r *record, p *driver.ClaimParams) (verdict, error) {
	if err := r.checkFor(p.Format); err != nil {
		return verdict{}, err
	}
	seen, c := r.decoded()
	claimed, err := rules.Claim(seen, p, c)
	if !claimed.Changed {
		return verdict{answer: claimed.Answer}, err
	}

	var v verdict
	v.state, v.from, v.until = r.period()
	v.otherRequest = v.state != rules.Free && v.state != driver.StateUncertain && !driver.SameFingerprint(r.fingerprint, p.Fingerprint)
	if v.otherRequest {
		v.from = int64(seen.ReservedUntil(c))
	}
	return v, nil
}

// judgeWithSteps answers a claim with another fingerprint, when it has turned out that a step of the key has finished.
func judgeWithSteps(r *record, p *driver.ClaimParams) (driver.ClaimResult, error) {
	seen, c := r.decoded()
	seen.HasSteps = true
	claimed, err := rules.Claim(seen, p, c)
	return claimed.Answer, err
}

// period returns the state of a record whose lease does not last. The record has that state while from < now <= until.
func (r *record) period() (state driver.State, from, until int64) {
	seen, c := r.decoded()
	state, end := seen.StateAt(c)
	switch {
	case state == rules.Free:
		return state, int64(seen.End.Add(seen.Retention).Add(seen.Tombstone)), forever
	case state == driver.StateClaimed:
		return state, int64(seen.End), forever
	case seen.State == driver.StateClaimed:
		return state, int64(seen.End), int64(end)
	}
	return state, 0, int64(end)
}
