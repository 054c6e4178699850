package idemmongo

import (
	"cmp"
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
)

// Complete implements [driver.Driver]. Storing an outcome takes one round trip, and two for a step.
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if err := cmp.Or(p.Validate(), checkSize(p.Outcome)); err != nil {
		return driver.CompleteResult{}, err
	}

	return do(ctx, s, "complete", func(ctx context.Context, q request) (driver.CompleteResult, error) {
		res, err := q.complete(ctx, &p)
		if err == nil && p.Step != nil {
			q.sweepSteps(ctx)
		}
		if err == nil && p.Tombstone > 0 {
			q.sweepOutcomes(ctx)
		}
		return res, err
	})
}

func (q request) complete(ctx context.Context, p *driver.CompleteParams) (res driver.CompleteResult, err error) {
	if p.Step != nil {
		if err := q.announceStep(ctx, p.Step); err != nil {
			return res, err
		}
	}
	if p.To == driver.StateCompleted {
		res, stored, err := q.storeOutcome(ctx, p)
		if err != nil || stored {
			return res, err
		}
	}

	err = q.change(ctx, p.Key, func(r *record) (bool, error) {
		if !r.ownedBy(p.Token) || r.State == driver.StateReleased {
			return false, driver.ErrLost
		}
		already := r.State != driver.StateClaimed
		if !already {
			r.complete(p)
		}
		res = driver.CompleteResult{CompletedAt: r.End.Time(), LifeLeft: r.lifeLeft(), Already: already}
		return !already, nil
	})
	return res, err
}

// storeOutcome completes a record without reading it, if it is claimed with the token.
func (q request) storeOutcome(ctx context.Context, p *driver.CompleteParams) (res driver.CompleteResult, stored bool, err error) {
	r := new(record)
	r.complete(p)
	r.seal()

	values := bson.D{
		field(fieldRevision, r.Revision),
		field(fieldState, r.State),
		field("format", r.Format),
		field("outcome", r.Outcome),
		field("retention", r.Retention),
		field("tombstone", r.Tombstone),
	}
	if r.Step != nil {
		values = append(values, field("step", r.Step))
	}

	reply, err := q.modify(ctx,
		field("query", bson.D{field(fieldID, idOf(p.Key)), field("token", p.Token[:]), field(fieldState, driver.StateClaimed)}),
		field("update", bson.A{
			doc("$unset", bson.A{"input", "stepsKept", fieldDeleteAt, fieldResumeAt}),
			doc("$replaceWith", q.merged(bson.A{wholeDocument, doc("$literal", values), r.times()})),
		}),
		field("fields", doc(fieldEnd, 1)),
	)
	if reply == nil {
		return res, false, err
	}
	return driver.CompleteResult{CompletedAt: instantIn(reply, fieldEnd).Time(), LifeLeft: r.lifeLeft()}, true, nil
}

// complete makes the record completed or uncertain.
func (r *record) complete(p *driver.CompleteParams) {
	r.State = p.To
	r.Format = p.Format
	r.Outcome = p.Outcome
	r.End = r.now
	r.Retention = toMillis(p.Retention)
	r.Tombstone = toMillis(p.Tombstone)

	if p.NotBegun {
		r.Attempt--
	}
	if p.To == driver.StateCompleted {
		r.Input = nil
		r.StepsKept = false
	}
	if p.Step != nil {
		r.becomeStep(p.Step)
	}
	r.setUnfinished(p.Unfinished)
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ReleaseResult{}, err
	}

	return do(ctx, s, "release", func(ctx context.Context, q request) (driver.ReleaseResult, error) {
		return driver.ReleaseResult{}, q.release(ctx, &p)
	})
}

func (q request) release(ctx context.Context, p *driver.ReleaseParams) error {
	return q.change(ctx, p.Key, func(r *record) (bool, error) {
		if r.ownedBy(p.Token) && r.State == driver.StateReleased {
			return false, nil
		}
		if !r.ownedBy(p.Token) || r.State != driver.StateClaimed {
			return false, driver.ErrLost
		}

		if p.NotBegun {
			r.Attempt--
		}
		r.Resolved = r.Resolved && p.NotBegun
		r.release(p.Keep, p.Unfinished || p.NotBegun && r.TookOver)
		return true, nil
	})
}

// release ends the claim without an outcome. An unfinished record keeps its input, and then does not expire.
func (r *record) release(keep time.Duration, unfinished bool) {
	r.State = driver.StateReleased
	r.Owner = nil
	r.Outcome = nil
	r.Step = nil
	r.ReviewAt = 0
	r.End = r.now
	r.Retention = max(toMillis(keep), fenceMemory)
	r.Tombstone = 0

	if !unfinished {
		r.Input = nil
	}
	if len(r.Input) > 0 {
		r.Retention = forever
	}
	r.setUnfinished(true)
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if err := p.Validate(); err != nil {
		return driver.RenewResult{}, err
	}
	return do(ctx, s, "renew", func(ctx context.Context, q request) (driver.RenewResult, error) {
		res, _, err := q.renew(ctx, p)
		return res, err
	})
}

// renew also returns the time from which the rest of the lease is counted.
func (q request) renew(ctx context.Context, p driver.RenewParams) (res driver.RenewResult, now instant, err error) {
	err = q.change(ctx, p.Key, func(r *record) (bool, error) {
		if !r.ownedBy(p.Token) || r.State != driver.StateClaimed {
			return false, driver.ErrLost
		}
		r.End = max(r.End, leaseEnd(r.now, p.Lease))
		r.setUnfinished(true)
		res.LeaseLeft = between(r.now, r.End)
		now = r.now
		return true, nil
	})
	return res, now, err
}
