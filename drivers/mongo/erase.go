package idemmongo

import (
	"context"
	"errors"
	"math/rand/v2"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// A record with a tombstone outlives its outcome. Until the outcome is erased, the record's
// reviewAt holds the negated end of its retention. That way, erasing needs no extra index, and
// earlier versions of the store, which only process a positive reviewAt, don't mistake the record
// for a step.

// erasedOutcome is stored in place of an erased outcome, because earlier versions refuse a
// completed record without an outcome.
const erasedOutcome = "\x00"

const completionsPerEraseSweep = 50 // on average, one in this many completions with a tombstone erases expired outcomes

// eraseSteps deletes a key's finished steps, up to and including the given generation.
func (q queryRunner) eraseSteps(ctx context.Context, k driver.Key, generation int64) error {
	_, err := q.write(ctx, deleteCommand(bson.D{field(fieldStepOf, recordIDOf(k)), field("step.generation", doc("$lte", generation))}))
	return err
}

// sweepOutcomes erases expired outcomes on a random one in completionsPerEraseSweep calls, taking
// up to twice as many as are added between sweeps. It ignores errors, because its caller's outcome
// is already stored.
func (q queryRunner) sweepOutcomes(ctx context.Context) {
	if rand.IntN(completionsPerEraseSweep) != 0 { //nolint:gosec // the timing of a sweep need not be unpredictable
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	_, _ = q.eraseOutcomes(ctx, 2*completionsPerEraseSweep)
}

// eraseOutcomes erases up to limit outcomes whose retention is over.
func (q queryRunner) eraseOutcomes(ctx context.Context, limit int) (erased int, err error) {
	for erased < limit {
		asked := min(limit-erased, purgeBatchSize)
		ids, now, err := q.findExpiredOutcomes(ctx, asked)
		if err != nil || len(ids) == 0 {
			return erased, err
		}

		planned := doc("$eq", bson.A{negatedTimeExpr("$" + fieldReviewAt), doc("$add", bson.A{doc("$toLong", "$"+fieldEnd), "$retention"})})
		revision := newRevision()
		res, err := q.write(ctx, updateManyCommand(
			bson.D{
				field(fieldID, doc("$in", ids)), field(fieldReviewAt, bson.D{field("$gte", -now), field("$lt", serverTime(0))}),
				field(fieldState, driver.StateCompleted), field("layout", layoutVersion), field("$expr", planned),
			},
			bson.D{
				field("$set", bson.D{field("outcome", []byte(erasedOutcome)), field(fieldRevision, revision)}),
				field("$unset", doc(fieldReviewAt, "")),
			}))
		changed := res.matched()
		if err == nil && !res.isCountComplete() {
			changed, err = q.count(ctx, bson.D{field(fieldID, doc("$in", ids)), field(fieldRevision, revision)})
		}
		if err != nil {
			return erased, err
		}
		erased += min(changed, len(ids))

		if changed < len(ids) {
			return erased, q.recomputeEraseTimes(ctx, ids)
		}
		if len(ids) < asked {
			break
		}
	}
	return erased, nil
}

// findExpiredOutcomes returns up to limit records with expired outcomes, earliest first, along with
// the server's time.
func (q queryRunner) findExpiredOutcomes(ctx context.Context, limit int) (ids []recordID, now serverTime, err error) {
	earliest := options.Find().
		SetProjection(bson.D{field("at", "$"+fieldReviewAt), field(snapshotFieldNow, q.nowExpr)}).
		SetSort(doc(fieldReviewAt, -1)).
		SetLimit(int64(limit))

	for document, err := range q.find(ctx, doc(fieldReviewAt, doc("$lt", serverTime(0))), earliest) {
		if err != nil {
			return nil, 0, err
		}
		var d dueRecord
		if bson.Unmarshal(document, &d) != nil {
			continue // skip a corrupt record; [driver.ResolveDiscard] deletes it
		}
		if -d.At > d.Now {
			break
		}
		ids = append(ids, d.ID)
		now = max(now, d.Now)
	}
	return ids, now, nil
}

// recomputeEraseTimes rewrites the records whose reviewAt is an erase time, which recalculates it.
// An earlier version of the store may have changed those records without updating reviewAt.
func (q queryRunner) recomputeEraseTimes(ctx context.Context, ids []recordID) error {
	for _, id := range ids {
		_, err := updateRecord(ctx, q, id.key(), func(e *recordSnapshot) (record.Result[struct{}], error) {
			return record.Result[struct{}]{Changed: e.reviewAt < 0, Record: e.Record}, nil
		})
		if err != nil && !errors.Is(err, driver.ErrCorrupt) && !errors.Is(err, driver.ErrNewerFormat) {
			return err
		}
	}
	return nil
}

// negatedTimeExpr returns an expression that converts a time to a number and negates it.
func negatedTimeExpr[T string | bson.D](time T) bson.D {
	return doc("$multiply", bson.A{-1, doc("$toLong", time)})
}
