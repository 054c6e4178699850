package idemredis

import (
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/idem-go/idem/driver"
)

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := checkClaim(&p); err != nil {
		return driver.ClaimResult{}, err
	}
	if s.waits() {
		return s.claimConfirmed(ctx, &p)
	}
	return s.claim(ctx, &p)
}

// checkClaim validates the parameters. It also refuses values that do not fit into the layout of a record.
func checkClaim(p *driver.ClaimParams) error {
	switch {
	case len(p.Fingerprint) > math.MaxUint16:
		return invalid("the fingerprint has %d bytes, but may have up to %d", len(p.Fingerprint), math.MaxUint16)
	case p.Format > math.MaxInt32:
		return invalid("the format is %d, but may be up to %d", p.Format, math.MaxInt32)
	}
	return p.Validate()
}

func (s *Store) claim(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	a, err := claimScript.run(ctx, s.client, s.physical(p.Key), claimArgs(make([]string, 0, maxClaimArgs), p, false))
	res, err := claimed(a, err, p)
	if err != nil || len(res.Input) == 0 {
		return res, err
	}
	if err := s.watch(ctx, p.Key, &res); err != nil {
		return driver.ClaimResult{}, err
	}
	return res, nil
}

const maxClaimArgs = 7

// claimArgs appends the arguments of claim.lua. If touch is true, the script writes to the record even if the key is
// already claimed with this token, because WAIT needs a write to wait for.
func claimArgs(args []string, p *driver.ClaimParams, touch bool) []string {
	before, behind := pack(p)
	args = append(args, before, behind, micros(p.Lease), keep(p))
	if p.Over != 0 || touch || p.SameInput {
		args = append(args, strconv.FormatInt(p.Over, 10), flag(touch), flag(p.SameInput))
	}
	return args
}

// keep returns how long the server keeps a new record after the end of its lease, in µs. It is empty for a record that
// is kept for ever. write.lua calculates the same for existing records.
func keep(p *driver.ClaimParams) string {
	switch {
	case p.Retention == driver.RetainForever, p.Tombstone == driver.RetainForever, p.Retention+p.Tombstone < 0,
		len(p.Input) > 0 && p.OnLapse == driver.TakeOver:
		return ""
	}
	return micros(max(driver.FenceMemory, p.Retention+p.Tombstone))
}

func flag(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// claimed returns the result of a claim from the script's answer.
func claimed(a answer, err error, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if err != nil {
		return driver.ClaimResult{}, failed("claim", err)
	}
	if a.alone {
		return granted(a.number, p), nil
	}
	r, ok := decode(a.bytes(2))
	now, until := a.int(0), a.int(1)
	if !ok {
		return driver.ClaimResult{}, failed("claim", fmt.Errorf("%w: the answer of the script contains no record", driver.ErrCorrupt))
	}
	res := r.answer(decision(a.verdict), p)
	res.DecidedAt = clock(now)
	if a.verdict == verdictOK {
		res.Own, res.Fingerprint = false, a.bytes(3)
	}
	if res.Decision == driver.DecisionClaimed || res.Decision == driver.DecisionInFlight {
		res.StepsKept = r.has(flagStepsKept) && res.Decision == driver.DecisionClaimed
		res.TookOver = r.has(flagTookOver) && res.Decision == driver.DecisionClaimed
		res.LeaseLeft = left(now, until)
		return res, nil
	}
	res.LifeLeft = left(now, until)
	res.CompletedAt = clock(r.end)
	return res, nil
}

// granted returns the result of a claim of a key that had no record. now is the time of the claim.
func granted(now int64, p *driver.ClaimParams) driver.ClaimResult {
	at := clock(now)
	return driver.ClaimResult{
		Decision:   driver.DecisionClaimed,
		Fence:      now,
		Generation: now,
		Attempt:    1,
		Input:      p.Input,
		StepsKept:  p.KeepSteps,
		OnLapse:    p.OnLapse,
		Format:     p.Format,
		LeaseLeft:  driver.RoundUp(p.Lease, precision),
		ClaimedAt:  at,
		DecidedAt:  at,
	}
}

// answer returns the result of a claim with the decision d. It leaves out the fields that depend on the current time.
func (r *record) answer(d driver.Decision, p *driver.ClaimParams) driver.ClaimResult {
	res := driver.ClaimResult{
		Decision:    d,
		Own:         r.token == p.Token,
		Fence:       r.fence,
		Generation:  r.generation,
		Attempt:     r.attempt,
		Fingerprint: r.fingerprint,
		Input:       r.input,
		OnLapse:     r.onLapse,
		Format:      r.format,
		ClaimedAt:   clock(r.claimedAt),
	}
	switch d {
	case driver.DecisionInFlight, driver.DecisionUncertain:
		res.Owner = string(r.owner)
	case driver.DecisionCompleted:
		res.Owner, res.Outcome = string(r.owner), r.outcome
	default:
	}
	return res
}

// decision converts a script's verdict to a decision. If the claim was not granted, the verdict is the state of the
// record.
func decision(v verdict) driver.Decision {
	switch v {
	case verdict(driver.StateClaimed):
		return driver.DecisionInFlight
	case verdict(driver.StateCompleted):
		return driver.DecisionCompleted
	case verdict(driver.StateUncertain):
		return driver.DecisionUncertain
	case verdict(driver.StateExpired):
		return driver.DecisionExpired
	default: // verdictOK, verdictOwn
		return driver.DecisionClaimed
	}
}
