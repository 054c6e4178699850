package idemmongo

import (
	"context"
	"errors"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// These limits keep a command below the server's 16 MiB, and usually within its first time limit.
const (
	maxImportDocuments = 500
	maxImportBytes     = 1 << 20 // a larger document is sent alone
)

// Import implements [driver.Mover]. Instead of upserting (see write.go), it inserts the records in bulk,
// and then replaces those that exist.
func (s *Store) Import(ctx context.Context, p driver.ImportParams) error {
	_, err := withQueryRunner(ctx, s, "import", func(ctx context.Context, q queryRunner) (none struct{}, _ error) {
		now := clockAt(bson.NewDateTimeFromTime(time.Now())) // it only decides how long a step lingers after its call
		var batch []*stored
		size := 0
		for i := range p.Entries {
			e := &p.Entries[i]
			d, err := encodeEntry(e, now)
			if err != nil {
				return none, err
			}
			entrySize := len(e.Payload) + len(e.Fingerprint)
			if len(batch) == maxImportDocuments || size+entrySize > maxImportBytes {
				if err := q.put(ctx, batch); err != nil {
					return none, err
				}
				batch, size = nil, 0
			}
			batch = append(batch, d)
			size += entrySize
		}
		return none, q.put(ctx, batch)
	})
	return err
}

func encodeEntry(e *driver.Entry, now record.Clock) (*stored, error) {
	r, next := moving.ToRecord(e, now), newEmptySnapshot(e.Key)
	switch {
	case len(e.Payload) > maxPayloadSize:
		return nil, moving.TooLarge(e, maxPayloadSize)
	case e.CommitMark || !r.Valid():
		return nil, errs.Wrapf(driver.ErrInvalid, "%s is not a valid record", e)
	case moving.IsFinishedStep(e):
		r.Pinned = true
		next.step = &step{Of: recordIDOf(e.Step.Key), Generation: e.Step.Generation, Name: []byte(e.Step.Name)}
		moving.KeepStep(&r, now)
	}
	return next.encode(&r), nil
}

// put stores the documents, whether or not their keys have any.
func (q queryRunner) put(ctx context.Context, documents []*stored) error {
	for try := 1; len(documents) > 0; try++ {
		if try > maxCommandTries {
			return errs.Wrapf(driver.ErrConflict, "records kept being deleted while they were replaced, or violate a unique index other than _id")
		}
		existing, err := q.insertMissing(ctx, documents)
		if err != nil || len(existing) == 0 {
			return err
		}

		// The TTL index may delete a record in between, so that it has to be inserted after all.
		res, err := q.write(ctx, replaceAllCommand(existing))
		if err != nil || res.matched() >= len(existing) {
			return err
		}
		documents = existing
	}
	return nil
}

// insertMissing returns the documents that it couldn't insert because their keys exist.
func (q queryRunner) insertMissing(ctx context.Context, documents []*stored) (existing []*stored, _ error) {
	insert := insertCommand(documents[0])
	insert.arguments = bson.D{field("documents", documents), field("ordered", false)}
	_, err := q.write(ctx, insert)

	answer, ok := errors.AsType[mongo.WriteException](err)
	if !ok || answer.WriteConcernError != nil {
		return nil, err
	}
	for _, refusal := range answer.WriteErrors {
		if refusal.Code != codeDuplicateKey {
			return nil, refusal
		}
		existing = append(existing, documents[refusal.Index])
	}
	return existing, nil
}

func replaceAllCommand(documents []*stored) writeCommand {
	statements, ids := make(bson.A, len(documents)), make([]recordID, len(documents))
	for i, d := range documents {
		statements[i] = bson.D{field("q", doc(fieldID, d.ID)), field("u", d)}
		ids[i] = d.ID
	}
	return writeCommand{name: commandUpdate, arguments: doc("updates", statements), filter: doc(fieldID, doc("$in", ids))}
}
