package idemmongo

import (
	"context"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
)

// step identifies the key that a finished step belongs to. The two records can be on different
// shards and can't be changed together, so the step doesn't expire on its own. Instead,
// [queryRunner.purgeSteps] deletes it after its key's generation ends.
type step struct {
	Of         recordID `bson:"of"`
	Generation int64    `bson:"generation"`
	Name       []byte   `bson:"name"`
}

// markHasSteps sets hasSteps in a parent key's record before one of its steps is stored. The flag
// reserves the key for the current request, so a claim with a different fingerprint is refused.
func (q queryRunner) markHasSteps(ctx context.Context, of *driver.StepOf) error {
	const hasSteps = "hasSteps"
	_, err := q.write(ctx, updateOneCommand(
		bson.D{field(fieldID, recordIDOf(of.Key)), field(fieldGeneration, of.Generation), field(hasSteps, doc("$ne", true))},
		doc("$set", bson.D{field(hasSteps, true), field(fieldRevision, newRevision())}),
	))
	return err
}

// Steps implements [driver.StepKeeper]. It reads an index that contains only steps.
func (s *Store) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	return withQueryRunner(ctx, s, "list steps", func(ctx context.Context, q queryRunner) (res driver.StepsResult, err error) {
		filter := bson.D{field(fieldStepOf, recordIDOf(p.Key)), field("step.generation", p.Generation)}
		names := options.Find().SetProjection(bson.D{field("step.name", 1), field(fieldEnd, 1)})

		for document, err := range q.find(ctx, filter, names) {
			if err != nil {
				return res, err
			}
			_, name, _ := document.Lookup("step", "name").BinaryOK()
			var id recordID
			if err := document.Lookup(fieldID).Unmarshal(&id); err != nil {
				return res, err
			}
			res.Steps = append(res.Steps, driver.Step{Name: string(name), CompletedAt: timeField(document, fieldEnd).Time(), Key: id.key()})
		}
		return res, nil
	})
}
