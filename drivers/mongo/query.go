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
	"github.com/idem-go/idem/internal/driverkit/record"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// The store makes its decisions in Go. It reads a record together with the server's clock, applies
// a rule from package record, and replaces the record if its revision is unchanged. A completion with
// an outcome skips the read, and so does a key's first claim in a transaction.

// queryRunner sends the commands for one driver call.
type queryRunner struct {
	*Store

	nowExpr        bson.D // the expression for the server's clock
	beforeHeldWait func() // if not nil, called when a write may have to wait for a transaction
}

// withQueryRunner calls f outside any session that ctx carries, unless that comes from
// [traits.AsPartOfTransaction]. It adds the method's name to f's error.
func withQueryRunner[T any](ctx context.Context, s *Store, method string, f func(context.Context, queryRunner) (T, error)) (T, error) {
	if traits.IsPartOfTransaction(ctx) && ctx.Value(driver.TransactionKey{}) != nil {
		return inCallersTransaction(ctx, s, method, f)
	}
	var none T
	ctx = withoutSession(ctx)

	q, err := s.newQueryRunner(ctx)
	if err != nil {
		return none, wrapError(ctx, method, err)
	}
	res, err := f(ctx, q)
	if err != nil {
		return none, wrapError(ctx, method, err)
	}
	return res, nil
}

func (s *Store) newQueryRunner(ctx context.Context) (queryRunner, error) {
	if err := ctx.Err(); err != nil {
		return queryRunner{}, err
	}

	known := s.serverInfo.Load()
	if known == nil {
		var err error
		if known, err = s.describeServer(withoutSession(ctx)); err != nil {
			return queryRunner{}, err
		}
		s.serverInfo.Store(known)
	}

	q := queryRunner{Store: s, nowExpr: commandArrivalTimeExpr}
	if known.hasCurrentDate {
		q.nowExpr = currentDateExpr
	}
	if s.clockOffset != nil {
		q.nowExpr = doc("$add", bson.A{q.nowExpr, s.clockOffset().Milliseconds()})
	}
	return q, nil
}

// forgetServerIfDowngraded checks whether err shows that a server was downgraded. If so, it makes
// the next request detect the server's clock expression again.
func (q queryRunner) forgetServerIfDowngraded(err error) {
	if isUnknownExpression(err) {
		q.serverInfo.Store(nil)
	}
}

// doc returns a document with one field.
func doc[V any](name string, value V) bson.D { return bson.D{field(name, value)} }

func field[V any](name string, value V) bson.E { return bson.E{Key: name, Value: value} }

var existsFilter = doc("$exists", true)

const (
	majorityConcern  = "majority"
	rootDocumentExpr = "$$ROOT"
)

// clockProjection returns a projection that pairs each record with the server's time.
func (q queryRunner) clockProjection() bson.D {
	return bson.D{field(fieldID, 0), field(snapshotFieldRecord, rootDocumentExpr), field(snapshotFieldNow, q.nowExpr)}
}

// readSnapshot reads a key's record together with the server's time.
func (q queryRunner) readSnapshot(ctx context.Context, from *mongo.Collection, k driver.Key) (*recordSnapshot, error) {
	rawSnapshot, err := q.readRaw(ctx, from, k)
	if err != nil {
		return nil, err
	}
	if rawSnapshot == nil {
		return newEmptySnapshot(k), nil
	}
	return decodeSnapshot(rawSnapshot)
}

// readRaw is like readSnapshot, but does not decode the record. It returns nil if there is none.
func (q queryRunner) readRaw(ctx context.Context, from *mongo.Collection, k driver.Key) (bson.Raw, error) {
	rawSnapshot, err := from.FindOne(ctx, doc(fieldID, recordIDOf(k)), options.FindOne().SetProjection(q.clockProjection())).Raw()
	if errors.Is(err, mongo.ErrNoDocuments) {
		return nil, nil
	}
	if err != nil {
		q.forgetServerIfDowngraded(err)
		return nil, err
	}
	return rawSnapshot, nil
}

// find returns the documents that match a filter. A document is valid until the next one is read.
func (q queryRunner) find(ctx context.Context, filter bson.D, opts *options.FindOptionsBuilder) iter.Seq2[bson.Raw, error] {
	return func(yield func(bson.Raw, error) bool) {
		cursor, err := q.records.Find(ctx, filter, opts)
		if err != nil {
			q.forgetServerIfDowngraded(err)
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

func (q queryRunner) count(ctx context.Context, filter bson.D) (int, error) {
	n, err := q.records.CountDocuments(ctx, filter)
	return int(n), err
}

// updateRecord reads a key's record and writes it back if the rule changed it. It starts over if
// another call wrote the record in between.
//
// Only a write or a linearizable read proves that the record was current. A former primary that
// hasn't noticed the election yet may be missing a claim, and its owner would be told that it lost
// the key. The first read is still an ordinary one, because a linearizable read can wait 100 ms for
// the journal.
func updateRecord[A any](ctx context.Context, q queryRunner, k driver.Key, rule func(e *recordSnapshot) (record.Result[A], error)) (A, error) {
	var none A
	var sent replacement
	var sentAnswer A
	for from := q.records; ; from = q.linearizableRecords {
		e, err := q.readSnapshot(ctx, from, k)
		if err != nil {
			return none, err
		}
		if sent.isIn(e) {
			return sentAnswer, nil
		}

		e.mayFollowOwnWrite = sent.unconfirmed && e.revision != sent.over
		e.followsUncountedWrite = !sent.isCountComplete()
		res, refusal := rule(e)
		if !res.Changed {
			if from == q.linearizableRecords {
				return res.Answer, refusal
			}
			continue
		}

		if sent, err = q.replace(ctx, e, &res.Record); err != nil {
			return none, err
		}
		if sent.written {
			return res.Answer, nil
		}
		sentAnswer = res.Answer
	}
}

// replacement is the result of [queryRunner.replace].
type replacement struct {
	writeResult // even if written is false, an earlier attempt may have succeeded

	revision, over int64 // of the new document, and of the one that it replaces
	written        bool
}

// isIn reports whether a later snapshot shows that the replacement was written after all.
func (r replacement) isIn(e *recordSnapshot) bool { return r.revision != 0 && e.revision == r.revision }

// replace writes the record r, unless the document was created, written, or deleted since the
// snapshot e was read, or a transaction holds it. In those cases, the caller should read it again.
func (q queryRunner) replace(ctx context.Context, e *recordSnapshot, r *record.Record) (replacement, error) {
	d := e.encode(r)
	command := insertCommand(d)
	if e.revision != 0 {
		command = updateOneCommand(bson.D{field(fieldID, e.id), field(fieldRevision, e.revision)}, d)
	}

	res, err := q.writeUnlessHeld(ctx, command)
	if e.revision == 0 && isDuplicateID(err) {
		err = nil
	}
	written := res.matched() == 1 || err == nil && q.findCommitted(ctx, d, res) != nil
	return replacement{writeResult: res, revision: d.Revision, over: e.revision, written: written}, err
}

// mergeObjectsExpr returns an expression that merges the parts into one document. The parts can use
// [timeFromNowExpr].
func (q queryRunner) mergeObjectsExpr(parts bson.A) bson.D {
	return doc("$let", bson.D{field("vars", doc("now", q.nowExpr)), field("in", doc("$mergeObjects", parts))})
}

// timeFromNowExpr returns the expression for the server's time plus the offset t; see
// [newEmptySnapshot].
func timeFromNowExpr(t serverTime) bson.D { return doc("$add", bson.A{"$$now", int64(t)}) }

// timeFieldExprs returns expressions for d's time fields that count from the server's clock instead
// of from 0.
func (d *stored) timeFieldExprs() bson.D {
	times := doc(fieldEnd, timeFromNowExpr(d.End))
	if d.DeleteAt != 0 {
		times = append(times, field(fieldDeleteAt, timeFromNowExpr(d.DeleteAt)))
	}
	if d.ResumeAt != 0 {
		times = append(times, field(fieldResumeAt, timeFromNowExpr(d.ResumeAt)))
	}
	if d.ReviewAt > 0 {
		times = append(times, field(fieldReviewAt, timeFromNowExpr(d.ReviewAt)))
	}
	if d.ReviewAt < 0 {
		times = append(times, field(fieldReviewAt, doc("$toDate", negatedTimeExpr(timeFromNowExpr(-d.ReviewAt)))))
	}
	return times
}

// maxCommandTries limits how many times a command is sent. The client waits for a new primary
// before each attempt.
const maxCommandTries = 5

// waitBeforeRetry backs off after a failed attempt, and reports whether another is allowed.
func waitBeforeRetry(ctx context.Context, try int) bool {
	if try >= maxCommandTries || ctx.Err() != nil {
		return false
	}
	select {
	case <-time.After(time.Millisecond << (2 * try)):
		return true
	case <-ctx.Done():
		return false
	}
}
