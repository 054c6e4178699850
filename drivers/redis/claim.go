package idemredis

import (
	"context"
	"math"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/errs"
)

// Claim implements [driver.Driver].
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := checkClaim(&p); err != nil {
		return driver.ClaimResult{}, err
	}
	if s.confirmsClaims() {
		return s.claimAndConfirm(ctx, &p)
	}
	return s.claim(ctx, &p)
}

// checkClaim validates the parameters. It also refuses values that do not fit into the layout of a record.
func checkClaim(p *driver.ClaimParams) error {
	switch {
	case len(p.Fingerprint) > math.MaxUint16:
		return invalidParamsf("fingerprint is too long (%d bytes, limit %d)", len(p.Fingerprint), math.MaxUint16)
	case p.Format > math.MaxInt32:
		return invalidParamsf("invalid Format %d; must be at most %d", p.Format, math.MaxInt32)
	}
	return p.Validate()
}

func (s *Store) claim(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	a, err := claimScript.run(ctx, s.client, s.redisKey(p.Key), claimArgs(make([]string, 0, maxClaimArgs), p, false))
	res, err := parseClaimResult(a, err, p)
	if err != nil || len(res.Input) == 0 {
		return res, err
	}
	if err := s.addToUnfinishedIndex(ctx, p.Key, &res); err != nil {
		return driver.ClaimResult{}, err
	}
	return res, nil
}

const maxClaimArgs = 7

// claimArgs appends the arguments of claim.lua. If touch is true, the script writes to the record even if the key is
// already claimed with this token, because WAIT needs a write to wait for.
func claimArgs(args []string, p *driver.ClaimParams, touch bool) []string {
	prefix, suffix := encodeNewRecord(p)
	args = append(args, prefix, suffix, microsArg(p.Lease), keepAfterLeaseArg(p))
	if p.Over != 0 || touch || p.SameInput {
		args = append(args, strconv.FormatInt(p.Over, 10), boolArg(touch), boolArg(p.SameInput))
	}
	return args
}

// keepAfterLeaseArg returns how long the server keeps a new record after the end of its lease, in µs. It is empty for a record that
// is kept for ever. write.lua calculates the same for existing records.
func keepAfterLeaseArg(p *driver.ClaimParams) string {
	switch {
	case p.Retention == driver.RetainForever, p.Tombstone == driver.RetainForever, p.Retention+p.Tombstone < 0,
		len(p.Input) > 0 && p.OnLapse == driver.TakeOver:
		return ""
	}
	return microsArg(max(driver.FenceMemory, p.Retention+p.Tombstone))
}

func boolArg(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

// parseClaimResult converts the reply of claim.lua, or the error of running it, to the result of a claim.
func parseClaimResult(a scriptReply, err error, p *driver.ClaimParams) (driver.ClaimResult, error) {
	if err != nil {
		return driver.ClaimResult{}, wrapError("claim", err)
	}
	if a.isBareNumber {
		return newKeyClaimResult(a.number, p), nil
	}
	r, ok := decodeRecord(a.bytesAt(2))
	now, until := a.intAt(0), a.intAt(1)
	if !ok {
		return driver.ClaimResult{}, wrapError("claim", errs.Wrapf(driver.ErrCorrupt, "corrupt record: the claim script's reply contains no record"))
	}
	res := r.toClaimResult(verdictToDecision(a.verdict), p)
	res.DecidedAt = microsToTime(now)
	if a.verdict == verdictOK {
		res.Own, res.Fingerprint = false, a.bytesAt(3)
	}
	if res.Decision == driver.DecisionClaimed || res.Decision == driver.DecisionInFlight {
		res.StepsKept = r.hasFlag(flagStepsKept) && res.Decision == driver.DecisionClaimed
		res.TookOver = r.hasFlag(flagTookOver) && res.Decision == driver.DecisionClaimed
		res.LeaseLeft = timeLeft(now, until)
		return res, nil
	}
	res.LifeLeft = timeLeft(now, until)
	res.CompletedAt = microsToTime(r.leaseEndOrChangedAt)
	return res, nil
}

// newKeyClaimResult returns the result of a claim of a key that had no record. now is the time of the claim.
func newKeyClaimResult(now int64, p *driver.ClaimParams) driver.ClaimResult {
	at := microsToTime(now)
	return driver.ClaimResult{
		Decision:   driver.DecisionClaimed,
		Fence:      now,
		Generation: now,
		Attempt:    1,
		Input:      p.Input,
		StepsKept:  p.KeepSteps,
		OnLapse:    p.OnLapse,
		Format:     p.Format,
		LeaseLeft:  driver.RoundUp(p.Lease, clockPrecision),
		ClaimedAt:  at,
		DecidedAt:  at,
	}
}

// toClaimResult returns the result of a claim with the decision d. It leaves out the fields that depend on the current time.
func (r *record) toClaimResult(d driver.Decision, p *driver.ClaimParams) driver.ClaimResult {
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
		ClaimedAt:   microsToTime(r.claimedAt),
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

// verdictToDecision converts a script's verdict to a decision. If the claim was not granted, the verdict is the state of the
// record.
func verdictToDecision(v verdict) driver.Decision {
	switch v {
	case verdict(driver.StateClaimed):
		return driver.DecisionInFlight
	case verdict(driver.StateCompleted):
		return driver.DecisionCompleted
	case verdict(driver.StateUncertain):
		return driver.DecisionUncertain
	case verdict(driver.StateExpired):
		return driver.DecisionExpired
	default: // verdictOK, verdictOwnClaim
		return driver.DecisionClaimed
	}
}
