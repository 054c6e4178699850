package idemmongo

import (
	"context"
	"math/rand/v2"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
)

const (
	purgeBatchSize = 500 // the most records that one command deletes or updates

	finishedStepsPerSweep = 50 // on average, one in this many finished steps purges old steps
	sweepTimeout          = time.Second
	stepRecheckInterval   = 24 * time.Hour // how often purgeSteps rechecks a step whose key can still run
)

// Purge implements [driver.Purger]. You don't need to call it, because a TTL index deletes expired
// records, calls that finish a step delete old steps, and calls with a tombstone erase expired
// outcomes.
func (s *Store) Purge(ctx context.Context, p driver.PurgeParams) (driver.PurgeResult, error) {
	if err := checkLimit(p.Limit); err != nil {
		return driver.PurgeResult{}, err
	}

	return withQueryRunner(ctx, s, "purge", func(ctx context.Context, q queryRunner) (res driver.PurgeResult, err error) {
		// Purge steps last, because a step is kept until its parent's record is deleted.
		for _, purge := range []func(context.Context, int) (int, bool, error){q.purgeRecords, q.purgeSteps} {
			for more := true; more && res.Purged < p.Limit; {
				var purged int
				purged, more, err = purge(ctx, min(p.Limit-res.Purged, purgeBatchSize))
				if err != nil {
					return res, err
				}
				res.Purged += purged
			}
		}
		res.Erased, err = q.eraseOutcomes(ctx, p.Limit)
		return res, err
	})
}

// sweepSteps purges old steps on a random one in finishedStepsPerSweep calls, checking up to twice
// as many as are added between sweeps. It ignores errors, because its caller's step is already
// stored.
func (q queryRunner) sweepSteps(ctx context.Context) {
	if rand.IntN(finishedStepsPerSweep) != 0 { //nolint:gosec // the timing of a sweep need not be unpredictable
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	_, _, _ = q.purgeSteps(ctx, 2*finishedStepsPerSweep) //nolint:dogsled // the next sweep continues
}

// purgeRecords deletes up to limit expired records, and reports whether there may be more.
func (q queryRunner) purgeRecords(ctx context.Context, limit int) (purged int, more bool, err error) {
	expired, err := q.findDue(ctx, fieldDeleteAt, limit)
	if err != nil {
		return 0, false, err
	}
	purged, err = q.deleteDue(ctx, fieldDeleteAt, expired)
	return purged, len(expired) == limit, err
}

// purgeSteps checks up to limit steps whose retention is over. It deletes a step if its generation
// ended, and otherwise schedules another check.
func (q queryRunner) purgeSteps(ctx context.Context, limit int) (purged int, more bool, err error) {
	steps, err := q.findDue(ctx, fieldReviewAt, limit)
	if err != nil || len(steps) == 0 {
		return 0, false, err
	}
	generations, err := q.openParentGenerations(ctx, steps)
	if err != nil {
		return 0, false, err
	}

	var needed, ended []dueRecord
	for _, d := range steps {
		if generation, open := generations[d.Step.Of.key()]; open && (generation == d.Step.Generation || generation == unreadableGeneration) {
			needed = append(needed, d)
		} else {
			ended = append(ended, d)
		}
	}

	if len(needed) > 0 {
		later := bson.D{field(fieldReviewAt, needed[0].Now+serverTime(stepRecheckInterval.Milliseconds())), field(fieldRevision, newRevision())}
		if _, err := q.write(ctx, updateManyCommand(stillDueFilter(fieldReviewAt, needed), doc("$set", later))); err != nil {
			return 0, false, err
		}
	}
	purged, err = q.deleteDue(ctx, fieldReviewAt, ended)
	return purged, len(steps) == limit, err
}

// unreadableGeneration stands in for an unreadable record's generation. That record's steps are
// kept.
const unreadableGeneration = -1

// openParentGenerations returns the current generation of each step's parent key, omitting parents
// that have an outcome. An expired record counts until it's deleted.
func (q queryRunner) openParentGenerations(ctx context.Context, steps []dueRecord) (map[driver.Key]int64, error) {
	ids := make([]recordID, len(steps))
	for i, d := range steps {
		ids[i] = d.Step.Of
	}
	filter := bson.D{field(fieldID, doc("$in", ids)), field(fieldState, doc("$ne", driver.StateCompleted))}

	generations := make(map[driver.Key]int64)
	for document, err := range q.find(ctx, filter, options.Find().SetProjection(doc(fieldGeneration, 1))) {
		if err != nil {
			return nil, err
		}
		var id recordID
		if err := document.Lookup(fieldID).Unmarshal(&id); err != nil {
			return nil, err
		}
		generation, ok := document.Lookup(fieldGeneration).AsInt64OK()
		if !ok {
			generation = unreadableGeneration
		}
		generations[id.key()] = generation
	}
	return generations, nil
}

// dueRecord is a record whose deleteAt or reviewAt is in the past.
type dueRecord struct {
	ID   recordID   `bson:"_id"`
	Step step       `bson:"step"`
	At   serverTime `bson:"at"`
	Now  serverTime `bson:"now"`
}

// findDue returns up to limit records in which the named time field is in the past, earliest first.
func (q queryRunner) findDue(ctx context.Context, name string, limit int) (records []dueRecord, err error) {
	earliest := options.Find().
		SetProjection(bson.D{field("step", 1), field("at", "$"+name), field(snapshotFieldNow, q.nowExpr)}).
		SetSort(doc(name, 1)).
		SetLimit(int64(limit))

	for document, err := range q.find(ctx, doc(name, doc("$gt", serverTime(0))), earliest) {
		if err != nil {
			return nil, err
		}
		var d dueRecord
		if bson.Unmarshal(document, &d) != nil {
			continue // skip a corrupt record; [driver.ResolveDiscard] deletes it
		}
		if d.At > d.Now {
			break
		}
		records = append(records, d)
	}
	return records, nil
}

// stillDueFilter matches the given records, except any that were claimed since they were found.
func stillDueFilter(name string, records []dueRecord) bson.D {
	return bson.D{hasIDOf(records), field(name, doc("$lte", records[len(records)-1].At))}
}

func hasIDOf(records []dueRecord) bson.E {
	ids := make([]recordID, len(records))
	for i, d := range records {
		ids[i] = d.ID
	}
	return field(fieldID, doc("$in", ids))
}

func (q queryRunner) deleteDue(ctx context.Context, name string, records []dueRecord) (int, error) {
	if len(records) == 0 {
		return 0, nil
	}
	res, err := q.write(ctx, deleteCommand(stillDueFilter(name, records)))
	if err != nil {
		return 0, err
	}
	if res.isCountComplete() {
		return min(res.matched(), len(records)), nil // two shards can count a record whose chunk is moving
	}
	left, err := q.count(ctx, bson.D{hasIDOf(records)})
	return len(records) - left, err
}
