package idemmongo

import (
	"cmp"
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Complete implements [driver.Driver]. Storing an outcome takes one round trip, and two for a step.
func (s *Store) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	if err := cmp.Or(p.Validate(), checkSize(p.Outcome)); err != nil {
		return driver.CompleteResult{}, err
	}

	return withQueryRunner(ctx, s, "complete", func(ctx context.Context, q queryRunner) (driver.CompleteResult, error) {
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

func (q queryRunner) complete(ctx context.Context, p *driver.CompleteParams) (res driver.CompleteResult, err error) {
	if p.Step != nil {
		if err := q.markHasSteps(ctx, p.Step); err != nil {
			return res, err
		}
	}
	if p.To == driver.StateCompleted {
		res, written, err := q.storeOutcome(ctx, p)
		if err != nil || written {
			return res, err
		}
	}

	return updateRecord(ctx, q, p.Key, func(e *recordSnapshot) (record.Result[driver.CompleteResult], error) { return e.complete(p) })
}

// complete applies [record.Complete]. For a step, it also notes the parent key in the snapshot.
func (e *recordSnapshot) complete(p *driver.CompleteParams) (record.Result[driver.CompleteResult], error) {
	if of := p.Step; of != nil {
		e.step = &step{Of: recordIDOf(of.Key), Generation: of.Generation, Name: []byte(of.Name)}
	}
	return record.Complete(e.Record, p, e.clock)
}

// storeOutcome completes a record without reading it first, provided that it's still claimed with
// p's token.
func (q queryRunner) storeOutcome(ctx context.Context, p *driver.CompleteParams) (res driver.CompleteResult, written bool, err error) {
	e := newEmptySnapshot(p.Key)
	e.Record = record.Record{State: driver.StateClaimed, Token: p.Token} // what the filter below requires
	completed, err := e.complete(p)
	if err != nil {
		return res, false, err
	}
	d := e.encode(&completed.Record)

	values := bson.D{
		field(fieldRevision, d.Revision),
		field(fieldState, d.State),
		field("format", d.Format),
		field("outcome", d.Outcome),
		field("retention", d.Retention),
		field("tombstone", d.Tombstone),
	}
	if d.Step != nil {
		values = append(values, field("step", d.Step))
	}

	sent, err := q.write(ctx, findAndModifyCommand(
		bson.D{field(fieldID, d.ID), field("token", p.Token[:]), field(fieldState, driver.StateClaimed)},
		field("update", bson.A{
			doc("$unset", bson.A{"input", "stepsKept", fieldDeleteAt, fieldResumeAt}),
			doc("$replaceWith", q.mergeObjectsExpr(bson.A{rootDocumentExpr, doc("$literal", values), d.timeFieldExprs()})),
		}),
		field("fields", doc(fieldEnd, 1)),
	))
	reply := sent.document()
	if reply == nil && err == nil {
		reply = q.findCommitted(ctx, d, sent)
	}
	if reply == nil {
		return res, false, err
	}
	return driver.CompleteResult{CompletedAt: timeField(reply, fieldEnd).Time(), LifeLeft: completed.Answer.LifeLeft}, true, nil
}

// Release implements [driver.Driver].
func (s *Store) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if err := p.Validate(); err != nil {
		return driver.ReleaseResult{}, err
	}

	return withQueryRunner(ctx, s, "release", func(ctx context.Context, q queryRunner) (driver.ReleaseResult, error) {
		return q.release(ctx, &p)
	})
}

func (q queryRunner) release(ctx context.Context, p *driver.ReleaseParams) (driver.ReleaseResult, error) {
	var leaseEnd record.Time // of the claim that the last write was to release
	return updateRecord(ctx, q, p.Key, func(e *recordSnapshot) (record.Result[driver.ReleaseResult], error) {
		switch {
		case e.Token == p.Token:
			leaseEnd = e.End
		// Only its owner can end a claim before its lease does, so that write was made.
		case e.followsUncountedWrite && !e.clock.Reached(leaseEnd):
			return record.Result[driver.ReleaseResult]{}, nil
		}
		return record.Release(e.Record, p, e.clock)
	})
}

// Renew implements [driver.Driver].
func (s *Store) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	if err := p.Validate(); err != nil {
		return driver.RenewResult{}, err
	}
	return withQueryRunner(ctx, s, "renew", func(ctx context.Context, q queryRunner) (driver.RenewResult, error) {
		res, _, err := q.renew(ctx, p)
		return res, err
	})
}

// renew extends the lease. The time left in res counts from now, which is by the server's clock.
func (q queryRunner) renew(ctx context.Context, p driver.RenewParams) (res driver.RenewResult, now time.Time, err error) {
	res, err = updateRecord(ctx, q, p.Key, func(e *recordSnapshot) (record.Result[driver.RenewResult], error) {
		now = e.clock.Date(e.clock.Now)
		return record.Renew(e.Record, &p, e.clock)
	})
	return res, now, err
}
