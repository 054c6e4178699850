package row

import (
	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// Verdict says what an existing record means for a claim. A verdict either holds the result to return to the caller, or
// allows the claim to take over the key.
type Verdict struct {
	Result driver.ClaimResult // if the Decision is 0, the claim may take over the key

	State            driver.State // of the record; if it is [rules.Free], a new generation begins
	OtherFingerprint bool         // the claim has another fingerprint, so it gets the key only if no step has finished
	From, Until      int64        // the claim may take over the key while From < now <= Until
}

// EvaluateClaim evaluates a claim of a key that has a record. It does not grant the claim: the statement that takes over the
// key checks again that the record has not changed, and that the current time is within the verdict's bounds.
func EvaluateClaim(r *Record, p *driver.ClaimParams) (Verdict, error) {
	if err := r.CheckFor(p.Format); err != nil {
		return Verdict{}, err
	}
	seen, c := r.Decoded()
	claimed, err := rules.Claim(seen, p, c)
	if !claimed.Changed {
		return Verdict{Result: claimed.Answer}, err
	}

	var v Verdict
	v.State, v.From, v.Until = r.StateAndPeriod()
	v.OtherFingerprint = v.State != rules.Free && v.State != driver.StateUncertain && !driver.SameFingerprint(r.Fingerprint, p.Fingerprint)
	if v.OtherFingerprint {
		v.From = int64(seen.ReservedUntil(c))
	}
	return v, nil
}

// EvaluateClaimWithSteps returns the result of a claim with another fingerprint, given that a step of the key has finished.
func EvaluateClaimWithSteps(r *Record, p *driver.ClaimParams) (driver.ClaimResult, error) {
	seen, c := r.Decoded()
	seen.HasSteps = true
	claimed, err := rules.Claim(seen, p, c)
	return claimed.Answer, err
}

// StateAndPeriod returns the state of a record without a current lease. The record has that state while from < now <= until.
func (r *Record) StateAndPeriod() (state driver.State, from, until int64) {
	seen, c := r.Decoded()
	state, end := seen.StateAt(c)
	switch {
	case state == rules.Free:
		return state, int64(seen.End.Add(seen.Retention).Add(seen.Tombstone)), Forever
	case state == driver.StateClaimed:
		return state, int64(seen.End), Forever
	case seen.State == driver.StateClaimed:
		return state, int64(seen.End), int64(end)
	}
	return state, 0, int64(end)
}
