package idemmongo

import (
	"context"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
)

// BegunSteps implements [driver.BegunStepKeeper]. It reads ranges of the _id index, so beginning a step
// writes nothing extra, and it also finds the steps that earlier versions began.
func (s *Store) BegunSteps(ctx context.Context, p driver.BegunStepsParams) (driver.BegunStepsResult, error) {
	if p.IDPrefix == "" {
		return driver.BegunStepsResult{Partial: true}, nil
	}
	return withQueryRunner(ctx, s, "list steps", func(ctx context.Context, q queryRunner) (res driver.BegunStepsResult, err error) {
		for rawSnapshot, err := range q.find(ctx, hasIDPrefix(p.Scope, p.IDPrefix), options.Find().SetProjection(q.clockProjection())) {
			if err != nil {
				return res, err
			}
			e, err := decodeSnapshot(rawSnapshot)
			if err != nil {
				return res, err
			}
			if step, found := e.Show(e.id.key(), e.clock); found {
				step.Outcome = nil
				res.Steps = append(res.Steps, step)
			}
		}
		return res, nil
	})
}

// hasIDPrefix returns a filter for the IDs that continue after the prefix. The server sorts binary data
// by length first, so each length is a separate range.
func hasIDPrefix(scope, prefix string) bson.D {
	var ranges bson.A
	for rest := 1; len(prefix)+rest <= driver.MaxKeyPart; rest++ {
		first := recordIDOf(driver.Key{Scope: scope, ID: prefix + strings.Repeat("\x00", rest)})
		last := recordIDOf(driver.Key{Scope: scope, ID: prefix + strings.Repeat("\xff", rest)})
		ranges = append(ranges, doc(fieldID, bson.D{field("$gte", first), field("$lte", last)}))
	}
	return doc("$or", ranges)
}
