package idemmongo

import (
	"cmp"
	"context"
	"reflect"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// A write outside a transaction waits in the server for any transaction that holds its document.
// Meanwhile, it occupies a connection and, unless it's an insert, one of the server's write tickets,
// of which there may be only four. Without a ticket, even that transaction can't finish.
//
// Every such write therefore has a short time limit, and does the rest of its waiting in this
// process (see held.go). None of them may be an upsert, because a waiting upsert ignores its limit.

const (
	defaultFirstWriteLimit = 250 * time.Millisecond
	longestWriteLimit      = 24 * time.Hour
	writeLimitGrowth       = 4 // applies each time that the server is slow for any reason but a transaction
)

// writeCommand is a command that changes records. It must be safe to repeat.
type writeCommand struct {
	name      string
	arguments bson.D
	filter    bson.D // matches the records that it changes, or has only the _id that it inserts
}

const (
	commandInsert        = "insert"
	commandUpdate        = "update"
	commandDelete        = "delete"
	commandFindAndModify = "findAndModify"
)

func insertCommand(d *stored) writeCommand {
	return writeCommand{commandInsert, doc("documents", bson.A{d}), doc(fieldID, d.ID)}
}

func updateOneCommand[U bson.D | *stored](filter bson.D, update U) writeCommand {
	return writeCommand{commandUpdate, doc("updates", bson.A{bson.D{field("q", filter), field("u", update)}}), filter}
}

func updateManyCommand(filter, update bson.D) writeCommand {
	return writeCommand{commandUpdate, doc("updates", bson.A{updateManyStatement(filter, update)}), filter}
}

func updateManyStatement(filter, update bson.D) bson.D {
	return bson.D{field("q", filter), field("u", update), field("multi", true)}
}

func deleteCommand(filter bson.D) writeCommand {
	return writeCommand{commandDelete, doc("deletes", bson.A{bson.D{field("q", filter), field("limit", 0)}}), filter}
}

// findAndModifyCommand returns a command whose reply has the updated document.
func findAndModifyCommand(filter bson.D, arguments ...bson.E) writeCommand {
	return writeCommand{commandFindAndModify, append(bson.D{field("query", filter), field("new", true)}, arguments...), filter}
}

// writeResult describes the last attempt to send a command, and what preceded it.
type writeResult struct {
	reply bson.Raw

	held        bool // a transaction held a record until now, so there's no reply
	cutShort    bool // an earlier attempt may have changed some of its records, or behind a router, all
	unconfirmed bool // an earlier attempt may have changed all of its records

	// These are set if the majority was late.
	madeAt      time.Time      // roughly when the primary made the change
	clusterTime bson.Timestamp // that moment by the cluster's logical clock
}

// matched returns how many records the last attempt inserted, matched, or deleted.
func (r writeResult) matched() int {
	n, _ := r.reply.Lookup("n").AsInt64OK()
	return int(n)
}

// isCountComplete reports whether matched includes every record that the command changed.
func (r writeResult) isCountComplete() bool { return !r.cutShort && !r.unconfirmed }

// document returns the record that findAndModify updated, or nil if none matched.
func (r writeResult) document() bson.Raw {
	document, _ := r.reply.Lookup("value").DocumentOK()
	return document
}

// write sends a command and waits for a majority. If a transaction holds one of its records, write
// sends it again after that transaction ends.
func (q queryRunner) write(ctx context.Context, c writeCommand) (res writeResult, err error) {
	for {
		last, err := q.writeUnlessHeld(ctx, c)
		last.cutShort, last.unconfirmed = res.cutShort || last.cutShort, res.unconfirmed || last.unconfirmed
		res = last
		if err != nil || !last.held {
			return res, err
		}
	}
}

// writeUnlessHeld is like write, but returns after it waits for a transaction, so that the caller
// can read the record and the clock again.
func (q queryRunner) writeUnlessHeld(ctx context.Context, c writeCommand) (res writeResult, err error) {
	if mongo.SessionFromContext(ctx) != nil { // in a transaction, a conflict fails immediately
		res.reply, err = q.send(ctx, c)
		return res, err
	}
	if _, ok := ctx.Deadline(); !ok && q.clientTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, q.clientTimeout)
		defer cancel()
	}
	if res.held, err = q.waitIfKnownHeld(ctx, c); err != nil || res.held {
		return res, err
	}
	return q.sendUntilDecided(ctx, c)
}

// sendUntilDecided repeats a command that timed out or was interrupted, unless a transaction held it up.
func (q queryRunner) sendUntilDecided(ctx context.Context, c writeCommand) (res writeResult, err error) {
	for limit, interruptions := q.firstWriteLimit, 0; ; {
		sentAt := time.Now()
		res.reply, err = q.sendWithLimit(ctx, c, limit)
		switch {
		case err == nil || ctx.Err() != nil:
			return res, err
		case hasCode(err, codeMaxTimeMSExpired) && !isMajorityTimeout(err):
			res.cutShort = true
			if res.held, err = q.waitIfHeld(ctx, c); err != nil || res.held {
				return res, err
			}
			limit = min(max(limit, time.Since(sentAt))*writeLimitGrowth, longestWriteLimit)
		case isMajorityTimeout(err):
			res.madeAt = cmp.Or(res.madeAt, time.Now().Add(-limit))
			if err = q.waitForMajority(ctx, c, err, &res); err == nil || !isInterruption(err) {
				return res, err
			}
			fallthrough
		default:
			if interruptions++; !isInterruption(err) || !waitBeforeRetry(ctx, interruptions) {
				return res, err
			}
			res.unconfirmed = true
		}
	}
}

// sendWithLimit sends a command that the server abandons after limit, or at ctx's deadline. The limit
// doesn't include the wait for a connection.
func (q queryRunner) sendWithLimit(ctx context.Context, c writeCommand, limit time.Duration) (bson.Raw, error) {
	majority := field("writeConcern", doc("w", majorityConcern))
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= limit {
		return q.send(ctx, c, majority) // the client derives maxTimeMS from the deadline
	}

	// The server rejects a second maxTimeMS, and the client adds one for a deadline or its own
	// timeout, unless the deadline is too distant to fit in that field.
	const distant = 365 * 24 * time.Hour
	sending, cancel := context.WithTimeout(context.WithoutCancel(ctx), distant)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()

	reply, err := q.send(sending, c, majority, field("maxTimeMS", limit.Milliseconds()))
	if err != nil && sending.Err() != nil {
		return nil, ctx.Err()
	}
	return reply, err
}

// send sends a command once. It avoids the client's methods for writes, because they can't set
// maxTimeMS, and a findAndModify that they retry ignores its projection.
func (q queryRunner) send(ctx context.Context, c writeCommand, options ...bson.E) (bson.Raw, error) {
	command := append(append(doc(c.name, q.records.Name()), c.arguments...), options...)
	reply, err := q.records.Database().RunCommand(ctx, command).Raw()
	if err != nil {
		q.forgetServerIfDowngraded(err)
		return nil, err
	}
	return reply, nil
}

// timeoutOf returns the client's timeoutMS, or 0 if it has none. No method reveals it.
func timeoutOf(client *mongo.Client) time.Duration {
	timeout := reflect.Indirect(reflect.ValueOf(client).Elem().FieldByName("timeout"))
	if !timeout.CanInt() {
		return 0
	}
	return time.Duration(timeout.Int())
}
