package idemmongo

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
)

// longWait is the wait after which a granted claim is renewed at once. A claim waits in the server while a transaction
// has its key, and the server has read its clock before.
const longWait = 100 * time.Millisecond

// Claim implements [driver.Driver]. It takes one round trip, and writes nothing unless the claim is granted. Claiming a
// key that was released, or whose lease has expired, takes two.
func (s *Store) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if err := cmp.Or(p.Validate(), checkSize(p.Input)); err != nil {
		return driver.ClaimResult{}, err
	}

	return do(ctx, s, "claim", func(ctx context.Context, q request) (driver.ClaimResult, error) {
		res, waited, err := q.claim(ctx, &p)
		if err != nil || waited <= s.longWait {
			return res, err
		}

		renewed, now, err := q.renew(ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: p.Lease})
		if errors.Is(err, driver.ErrLost) { // the claim was granted, and is over already
			res.DecidedAt = res.DecidedAt.Add(res.LeaseLeft)
			res.LeaseLeft = 0
			return res, nil
		}
		res.DecidedAt = now.Time()
		res.LeaseLeft = renewed.LeaseLeft
		return res, err
	})
}

// claim claims the key. If it is granted, waited is how long it may have waited; see [longWait].
func (q request) claim(ctx context.Context, p *driver.ClaimParams) (res driver.ClaimResult, waited time.Duration, err error) {
	for {
		sent := time.Now()
		r, inserted, err := q.insertOrRead(ctx, p)
		if err != nil {
			return res, 0, err
		}
		if inserted && q.liveClock {
			return r.granted(nil), between(r.ClaimedAt, r.now), nil
		}
		if inserted {
			return r.granted(nil), time.Since(sent), nil
		}

		res, err = r.answer(p)
		if err != nil || res.Decision != 0 {
			return res, 0, err
		}

		before := r.grant(p)
		replaced, err := q.replace(ctx, r)
		if err != nil || replaced {
			return r.granted(before), time.Since(sent), err
		}
	}
}

// insertOrRead inserts the record of a first claim, unless the key has a record. It returns the record that the key has
// afterwards.
func (q request) insertOrRead(ctx context.Context, p *driver.ClaimParams) (r *record, inserted bool, err error) {
	first := &record{ID: idOf(p.Key)}
	first.grant(p)
	first.seal()

	fence := doc("$multiply", bson.A{doc("$toLong", "$$now"), fencesPerMilli})
	byClock := append(first.times(), field("claimedAt", "$$now"), field("fence", fence), field(fieldGeneration, fence))
	isNew := doc("$eq", bson.A{wholeDocument, doc(fieldID, "$_id")})
	document := doc("$cond", bson.A{isNew, q.merged(bson.A{doc("$literal", first), byClock}), wholeDocument})

	reading, err := q.modify(ctx,
		field("query", doc(fieldID, first.ID)),
		field("update", bson.A{doc("$replaceWith", document)}),
		field("upsert", true),
		field("fields", q.withClock()),
	)
	if err != nil {
		return nil, false, err
	}
	if r, err = decode(reading); err != nil {
		return nil, false, err
	}
	return r, r.Revision == first.Revision, nil
}

// answer returns the result of a claim that changes nothing. Its Decision is 0 if the claim can be granted.
func (r *record) answer(p *driver.ClaimParams) (driver.ClaimResult, error) {
	state, _ := r.current()
	own := r.ownedBy(p.Token)

	switch {
	case r.Format > p.Format:
		return driver.ClaimResult{}, driver.ErrNewerFormat
	case own && r.State == driver.StateReleased:
		return driver.ClaimResult{}, driver.ErrLost
	case own && r.State == driver.StateClaimed:
		return r.result(driver.DecisionClaimed, own), nil
	case own && r.State == driver.StateCompleted && p.Guarantee == driver.ExactlyOnce: // see [driver.Transactor]
		return r.result(driver.DecisionCompleted, own), nil
	case state == 0, r.continues(state, p):
		return driver.ClaimResult{}, nil
	case state == driver.StateCompleted:
		return r.result(driver.DecisionCompleted, own), nil
	case state == driver.StateUncertain:
		return r.result(driver.DecisionUncertain, own), nil
	case state == driver.StateExpired:
		return r.result(driver.DecisionExpired, own), nil
	}
	return r.result(driver.DecisionInFlight, own), nil
}

// continues reports whether the claim may make another attempt in the generation of the record.
func (r *record) continues(state driver.State, p *driver.ClaimParams) bool {
	if p.SameInput && len(r.Input) > 0 && !bytes.Equal(r.Input, p.Input) {
		return false
	}

	switch state {
	case driver.StateUncertain:
		return p.Over == r.Fence
	case driver.StateClaimed, driver.StateReleased:
		reserved := r.HasSteps || len(r.Input) > 0 || r.now < after(r.End, fenceMemory)
		return r.now >= r.End && (!reserved || driver.SameFingerprint(r.Fingerprint, p.Fingerprint))
	default:
		return false
	}
}

// grant makes the claim the owner of the record. It returns the fingerprint that the generation had before.
func (r *record) grant(p *driver.ClaimParams) (before []byte) {
	state, _ := r.current()
	fence := max(r.Fence+1, int64(r.now)*fencesPerMilli)
	if state == 0 {
		*r = record{ID: r.ID, Revision: r.Revision, Generation: fence, StepsKept: true, now: r.now}
	}

	r.Fence = fence
	r.Attempt++
	r.TookOver = state == driver.StateClaimed || state == driver.StateUncertain || len(r.Input) > 0
	r.StepsKept = r.StepsKept && p.KeepSteps
	r.Resolved = r.Resolved && state == driver.StateReleased

	before = r.Fingerprint
	if len(p.Fingerprint) > 0 {
		r.Fingerprint = p.Fingerprint
	}
	if len(p.Input) > 0 {
		r.Input = p.Input
	}

	r.State = driver.StateClaimed
	r.Token = p.Token[:]
	r.Owner = []byte(p.Owner)
	r.Guarantee = p.Guarantee
	r.OnLapse = p.OnLapse
	r.Format = p.Format

	r.ClaimedAt = r.now
	r.End = leaseEnd(r.now, p.Lease)
	r.Retention = toMillis(p.Retention)
	r.Tombstone = toMillis(p.Tombstone)
	r.setUnfinished(true)
	return before
}

// leaseEnd returns the end of a lease that begins now. Even the longest lease has one.
func leaseEnd(now instant, lease time.Duration) instant {
	return after(now, toMillis(min(lease, driver.RetainForever-time.Second)))
}

// granted returns the result of the claim that has written the record.
func (r *record) granted(fingerprintBefore []byte) driver.ClaimResult {
	res := r.result(driver.DecisionClaimed, false)
	res.Fingerprint = fingerprintBefore
	res.DecidedAt = res.ClaimedAt
	res.LeaseLeft = between(r.ClaimedAt, r.End)
	return res
}

func (r *record) result(d driver.Decision, own bool) driver.ClaimResult {
	res := driver.ClaimResult{
		Decision:    d,
		Own:         own,
		Fence:       r.Fence,
		Generation:  r.Generation,
		Attempt:     r.Attempt,
		Fingerprint: r.Fingerprint,
		Input:       r.Input,
		OnLapse:     r.OnLapse,
		Format:      r.Format,
		ClaimedAt:   r.ClaimedAt.Time(),
		DecidedAt:   r.now.Time(),
	}

	_, until := r.current()
	switch d {
	case driver.DecisionClaimed:
		res.TookOver = r.TookOver
		res.StepsKept = r.StepsKept
		res.LeaseLeft = between(r.now, r.End)
	case driver.DecisionInFlight:
		res.Owner = string(r.Owner)
		res.LeaseLeft = between(r.now, r.End)
	case driver.DecisionCompleted, driver.DecisionUncertain:
		res.Owner = string(r.Owner)
		res.Outcome = r.Outcome
		res.CompletedAt = r.End.Time()
		res.LifeLeft = r.lifeLeft()
	case driver.DecisionExpired:
		res.CompletedAt = r.End.Time()
		res.LifeLeft = between(r.now, until)
	}
	return res
}

// lifeLeft returns what is left of the retention.
func (r *record) lifeLeft() time.Duration {
	if r.Step != nil {
		return driver.RetainForever
	}
	return between(r.now, after(r.End, r.Retention))
}
