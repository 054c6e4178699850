package row

import (
	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/driverkit/record"
)

// Verdict is what an existing record means for a claim. It either holds the result to return, such
// as a stored outcome, or allows the claim to take over the key.
type Verdict struct {
	Result driver.ClaimResult // if the Decision is 0, the claim may take over the key

	State            driver.State // the record's state; [rules.Free] starts a new generation
	OtherFingerprint bool         // the request differs, so it gets the key only if no step finished
	From, Until      int64        // the claim may take over the key while From < now <= Until
}

// EvaluateClaim decides what a claim may do with an existing record. It doesn't grant the claim,
// because the record may already be stale. The takeover statement rechecks the record, and that the
// time is within the verdict's bounds.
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

// EvaluateClaimWithSteps decides a claim with a different fingerprint, once the caller finds that
// one of the key's steps finished.
func EvaluateClaimWithSteps(r *Record, p *driver.ClaimParams) (driver.ClaimResult, error) {
	seen, c := r.Decoded()
	seen.HasSteps = true
	claimed, err := rules.Claim(seen, p, c)
	return claimed.Answer, err
}

// StateAndPeriod returns the state of a record that has no live lease, and the period (from < now
// <= until) in which that state holds. Time alone can change the state, so a write that depends on
// it must check the period.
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
