package idemmongo

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// partialIndex indexes only the records that have a given field, and is named after that field.
type partialIndex struct {
	field string
	keys  bson.D
}

var requiredIndexes = []partialIndex{
	{fieldDeleteAt, doc(fieldDeleteAt, 1)},
	{fieldResumeAt, bson.D{field(fieldScope, 1), field(fieldResumeAt, 1)}},
	{fieldReviewAt, doc(fieldReviewAt, 1)},
	{fieldStepOf, doc(fieldStepOf, 1)},
}

// Migrate creates the collection and its indexes. It's safe to call at every startup and from
// several processes at once.
//
// In a sharded cluster, Migrate also shards an empty collection by hashed _id if the user has
// permission. [Store.Verify] warns if the collection isn't sharded.
func (s *Store) Migrate(ctx context.Context) error {
	ctx = withoutSession(ctx)
	for try := 1; ; try++ {
		err := s.migrate(ctx)
		if err == nil {
			return nil
		}
		if !isInterruption(err) && !hasCode(err, codeConflictingOperation) || !waitBeforeRetry(ctx, try) {
			return wrapError(ctx, "migrate", err)
		}
	}
}

func (s *Store) migrate(ctx context.Context) error {
	found, err := s.describeServer(ctx)
	if err != nil {
		return err
	}
	s.serverInfo.Store(found)

	present, err := s.records.Indexes().ListSpecifications(ctx)
	if err != nil {
		return err
	}
	missing := missingIndexes(present)
	if len(missing) == 0 {
		return nil
	}

	empty, err := s.isEmpty(ctx)
	if err != nil {
		return err
	}
	if empty && found.isRouter() {
		err := s.runAdminCommand(ctx, bson.D{field("shardCollection", s.namespace()), field("key", doc(fieldID, "hashed"))}).Err()
		if err != nil && !isCommandForbidden(err) && !hasCode(err, codeAlreadyInitialized) {
			return err
		}
	}

	_, err = s.records.Indexes().CreateMany(ctx, missing)
	return err
}

// isEmpty reports whether the collection has no documents. It returns an error if the first one
// isn't a record, because the TTL index could delete the application's documents.
func (s *Store) isEmpty(ctx context.Context) (bool, error) {
	first, err := s.records.FindOne(ctx, bson.D{}, options.FindOne().SetProjection(doc(fieldID, 1))).Raw()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return true, nil
	}
	if err == nil && first.Lookup(fieldID, "scope").Type != bson.TypeBinary {
		err = fmt.Errorf("collection %q contains documents that are not idem records; choose another with WithCollection, "+
			"but if idem has records here too, their calls can then run again", s.namespace())
	}
	return false, err
}

func missingIndexes(present []mongo.IndexSpecification) (missing []mongo.IndexModel) {
	for _, wanted := range requiredIndexes {
		if slices.ContainsFunc(present, func(i mongo.IndexSpecification) bool { return i.Name == wanted.field }) {
			continue
		}
		opts := options.Index().SetName(wanted.field).SetPartialFilterExpression(doc(wanted.field, existsFilter))
		if wanted.field == fieldDeleteAt {
			opts.SetExpireAfterSeconds(0)
		}
		missing = append(missing, mongo.IndexModel{Keys: wanted.keys, Options: opts})
	}
	return missing
}
