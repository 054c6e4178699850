package idemmongo

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// Unfinished implements [driver.Resumer]. It reads an index that contains only the records with an
// input.
func (s *Store) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	if err := checkLimit(p.Limit); err != nil {
		return driver.UnfinishedResult{}, err
	}

	return withQueryRunner(ctx, s, "list unfinished keys", func(ctx context.Context, q queryRunner) (res driver.UnfinishedResult, err error) {
		if p.Count {
			if res, err = q.countUnfinished(ctx, dueFromFilter(p.Scope, time.Time{})); err != nil {
				return res, err
			}
		}
		earliest := options.Find().SetProjection(q.clockProjection()).SetSort(doc(fieldResumeAt, 1)).SetBatchSize(unfinishedBatchSize)

		for rawSnapshot, err := range q.find(ctx, dueFromFilter(p.Scope, p.From), earliest) {
			if err != nil {
				return res, err
			}
			e, err := decodeSnapshot(rawSnapshot)
			if err != nil || !e.Pending(e.clock) { // one damaged record must not hold up the others
				continue
			}
			if !e.Due(e.clock) || len(res.Keys) == p.Limit {
				break
			}
			res.Keys = append(res.Keys, e.ShowUnfinished(e.id.key(), e.clock))
		}
		return res, nil
	})
}

// dueFromFilter matches a scope's records that have an input and are due no earlier than from,
// which may be zero.
func dueFromFilter(scope string, from time.Time) bson.D {
	if from.IsZero() {
		return bson.D{field(fieldScope, []byte(scope)), field(fieldResumeAt, existsFilter)}
	}
	return bson.D{field(fieldScope, []byte(scope)), field(fieldResumeAt, doc("$gte", serverTime(clockAt(0).TimeOf(from))))}
}

// countUnfinished counts the records that match the filter. It sets only Total and Oldest in the
// result.
func (q queryRunner) countUnfinished(ctx context.Context, filter bson.D) (res driver.UnfinishedResult, err error) {
	ages := options.Find().SetProjection(bson.D{field(fieldID, 0), field(fieldGeneration, 1), field(snapshotFieldNow, q.nowExpr)})
	for document, err := range q.find(ctx, filter, ages) {
		if err != nil {
			return res, err
		}
		res.Total++
		if generation, ok := document.Lookup(fieldGeneration).AsInt64OK(); ok {
			res.Oldest = max(res.Oldest, clockAt(timeField(document, snapshotFieldNow)).Age(generation))
		}
	}
	return res, nil
}

// unfinishedBatchSize is the cursor batch size in Unfinished. It limits how many records, each with
// its input, are fetched only to be discarded because their functions are still running.
const unfinishedBatchSize = 32

// Postpone implements [driver.Resumer].
func (s *Store) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	if err := p.Validate(); err != nil {
		return driver.PostponeResult{}, err
	}

	return withQueryRunner(ctx, s, "postpone", func(ctx context.Context, q queryRunner) (driver.PostponeResult, error) {
		return updateRecord(ctx, q, p.Key, func(e *recordSnapshot) (record.Result[driver.PostponeResult], error) {
			return record.Postpone(e.Record, &p, e.clock), nil
		})
	})
}
