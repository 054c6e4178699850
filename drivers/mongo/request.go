package idemmongo

import (
	"context"
	"errors"
	"iter"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

// The store decides in Go: it reads a record together with the server's clock, applies a rule of package record, and
// replaces the record if its revision is still the same. The two frequent changes need no read, and are one command
// each: the first claim of a key, and the completion with an outcome.

// request sends the commands for one call of a method.
type request struct {
	*Store

	liveClock bool   // see [server]
	now       bson.D // the expression for the server's clock
}

// do calls f outside of the session that ctx may carry, and adds the name of the method to its error.
func do[T any](ctx context.Context, s *Store, method string, f func(context.Context, request) (T, error)) (T, error) {
	var none T
	ctx = withoutSession(ctx)

	q, err := s.newRequest(ctx)
	if err != nil {
		return none, failed(ctx, method, err)
	}
	res, err := f(ctx, q)
	if err != nil {
		return none, failed(ctx, method, err)
	}
	return res, nil
}

func (s *Store) newRequest(ctx context.Context) (request, error) {
	if err := ctx.Err(); err != nil {
		return request{}, err
	}

	known := s.server.Load()
	if known == nil {
		var err error
		if known, err = s.describeServer(withoutSession(ctx)); err != nil {
			return request{}, err
		}
		s.server.Store(known)
	}

	q := request{Store: s, liveClock: known.liveClock, now: arrivalNow}
	if known.liveClock {
		q.now = liveNow
	}
	if s.ahead != nil {
		q.now = doc("$add", bson.A{q.now, s.ahead().Milliseconds()})
	}
	return q, nil
}

// checkClock makes the next request choose its clock again, if err shows that a server was downgraded.
func (q request) checkClock(err error) {
	if isUnknownExpression(err) {
		q.server.Store(nil)
	}
}

// doc returns a document with one field.
func doc[V any](name string, value V) bson.D { return bson.D{field(name, value)} }

// field returns a field of a document.
func field[V any](name string, value V) bson.E { return bson.E{Key: name, Value: value} }

var exists = doc("$exists", true)

const (
	majority      = "majority"
	wholeDocument = "$$ROOT"
)

// withClock returns the projection that turns a record into a reading: the record, and the server's clock.
func (q request) withClock() bson.D {
	return bson.D{field(fieldID, 0), field(readingRecord, wholeDocument), field(readingNow, q.now)}
}

// read returns the entry of a key.
func (q request) read(ctx context.Context, from *mongo.Collection, k driver.Key) (*entry, error) {
	reading, err := q.reading(ctx, from, k)
	if err != nil {
		return nil, err
	}
	if reading == nil {
		return newEntry(k), nil
	}
	return decode(reading)
}

// reading is like read, but does not decode the record. It returns nil if there is none.
func (q request) reading(ctx context.Context, from *mongo.Collection, k driver.Key) (bson.Raw, error) {
	reading, err := from.FindOne(ctx, doc(fieldID, idOf(k)), options.FindOne().SetProjection(q.withClock())).Raw()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return nil, nil
	}
	if err != nil {
		q.checkClock(err)
		return nil, err
	}
	return reading, nil
}

// find returns the documents that match a filter. A document is valid until the next one is read.
func (q request) find(ctx context.Context, filter bson.D, opts *options.FindOptionsBuilder) iter.Seq2[bson.Raw, error] {
	return func(yield func(bson.Raw, error) bool) {
		cursor, err := q.records.Find(ctx, filter, opts)
		if err != nil {
			q.checkClock(err)
			yield(nil, err)
			return
		}
		defer cursor.Close(ctx)

		for cursor.Next(ctx) {
			if !yield(cursor.Current, nil) {
				return
			}
		}
		if err := cursor.Err(); err != nil {
			yield(nil, err)
		}
	}
}

// change reads the record of a key, and writes it back if the rule has changed it. It begins again if another call has
// written the record in between.
//
// Only a write or a linearizable read proves that the record was the latest. A former primary that has not noticed the
// election yet may not have the claim, and its owner would be told that it has lost the key. The first read is an
// ordinary one all the same, because a linearizable one can wait 100 ms for the journal.
func change[A any](ctx context.Context, q request, k driver.Key, rule func(e *entry) (record.Result[A], error)) (A, error) {
	var none A
	for from := q.records; ; from = q.latest {
		e, err := q.read(ctx, from, k)
		if err != nil {
			return none, err
		}

		res, refusal := rule(e)
		if !res.Changed {
			if from == q.latest {
				return res.Answer, refusal
			}
			continue
		}

		replaced, err := q.replace(ctx, e, &res.Record)
		if err != nil {
			return none, err
		}
		if replaced {
			return res.Answer, nil
		}
	}
}

// replace writes the record r, unless the entry was written or deleted since it was read.
func (q request) replace(ctx context.Context, e *entry, r *record.Record) (bool, error) {
	unchanged := bson.D{field(fieldID, e.id), field(fieldRevision, e.revision)}
	res, err := q.records.ReplaceOne(ctx, unchanged, e.encode(r))
	if err != nil {
		return false, err
	}
	return res.MatchedCount == 1, nil
}

// modify runs findAndModify, and returns the document after the change, or nil if none has matched. The change must be
// safe to repeat. The client's retryable writes are not used: they store a copy of each document, and their second try
// ignores the projection.
func (q request) modify(ctx context.Context, arguments ...bson.E) (bson.Raw, error) {
	command := append(bson.D{field("findAndModify", q.records.Name()), field("new", true)}, arguments...)
	alone := mongo.SessionFromContext(ctx) == nil
	if alone {
		command = append(command, field("writeConcern", doc("w", majority)))
	}

	for try := 1; ; try++ {
		reply, err := q.records.Database().RunCommand(ctx, command).Raw()
		if err == nil {
			document, _ := reply.Lookup("value").DocumentOK()
			return document, nil
		}

		q.checkClock(err)
		if !alone || !isInterruption(err) && !mongo.IsDuplicateKeyError(err) || !pauseAfter(ctx, try) {
			return nil, err
		}
	}
}

// merged returns the expression for a document that has the fields of all parts. They can use [timeAfter].
func (q request) merged(parts bson.A) bson.D {
	return doc("$let", bson.D{field("vars", doc("now", q.now)), field("in", doc("$mergeObjects", parts))})
}

// timeAfter returns the expression for a time of a record that was made with a clock of 0.
func timeAfter(t instant) bson.D { return doc("$add", bson.A{"$$now", int64(t)}) }

// times returns the times that each change of d sets, counted from the server's clock instead of from 0.
func (d *stored) times() bson.D {
	times := doc(fieldEnd, timeAfter(d.End))
	if d.DeleteAt != 0 {
		times = append(times, field(fieldDeleteAt, timeAfter(d.DeleteAt)))
	}
	if d.ResumeAt != 0 {
		times = append(times, field(fieldResumeAt, timeAfter(d.ResumeAt)))
	}
	if d.ReviewAt > 0 {
		times = append(times, field(fieldReviewAt, timeAfter(d.ReviewAt)))
	}
	if d.ReviewAt < 0 {
		times = append(times, field(fieldReviewAt, doc("$toDate", negated(timeAfter(-d.ReviewAt)))))
	}
	return times
}

// maxTries limits how often a command is sent. The client waits for a new primary before each try.
const maxTries = 5

// pauseAfter waits after a failed try, and reports whether there may be another one.
func pauseAfter(ctx context.Context, try int) bool {
	if try >= maxTries || ctx.Err() != nil {
		return false
	}
	select {
	case <-time.After(time.Millisecond << (2 * try)):
		return true
	case <-ctx.Done():
		return false
	}
}
