package idemmongo

import (
	"context"
	"errors"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// isMajorityTimeout reports whether the primary finished a write, but the time limit passed before a
// majority had it.
func isMajorityTimeout(err error) bool {
	answer, ok := errors.AsType[mongo.WriteException](err)
	if !ok || answer.WriteConcernError == nil || (mongo.WriteException{WriteErrors: answer.WriteErrors}).HasErrorCode(codeMaxTimeMSExpired) {
		return false
	}
	return answer.WriteConcernError.Code == codeMaxTimeMSExpired || answer.WriteConcernError.Code == codeWriteConcernTimeout
}

// waitForMajority repeats a command after a majority timeout, and updates res. Nothing is left to
// change, so the command meets no transaction, and only waits for the majority.
//
// Other calls may overwrite the first change in the meantime, so the current record can't show whether
// it was made. The two replies often can, and otherwise [queryRunner.findCommitted] looks at the past.
func (q queryRunner) waitForMajority(ctx context.Context, c writeCommand, timeout error, res *writeResult) (err error) {
	first, _ := errors.AsType[mongo.WriteException](timeout)
	if res.clusterTime.IsZero() {
		res.clusterTime.T, res.clusterTime.I, _ = first.Raw.Lookup("operationTime").TimestampOK()
	}
	res.reply, err = q.sendWithLimit(ctx, c, longestWriteLimit)

	second := res.reply
	if isDuplicateID(err) {
		refusal, _ := errors.AsType[mongo.WriteException](err)
		second = refusal.Raw
	}
	switch isWhole := len(first.WriteErrors) == 0; {
	case isWhole && matchedNothing(first.Raw):
	case isWhole && matchedNothing(second) && followsInSameTerm(second, first.Raw):
		res.reply, err = first.Raw, nil
	default:
		res.unconfirmed = true
	}
	return err
}

// findCommitted returns the end field of d if an earlier attempt to write it reached a majority, or nil if it
// can't tell. After a late majority, it reads the record as it was right after the write, and otherwise as a
// majority has it now. Unlike a linearizable read, it doesn't wait for the majority again.
func (q queryRunner) findCommitted(ctx context.Context, d *stored, sent writeResult) bson.Raw {
	if sent.isCountComplete() {
		return nil
	}
	concern := doc("level", majorityConcern)
	if !sent.clusterTime.IsZero() {
		concern = bson.D{field("level", "snapshot"), field("atClusterTime", sent.clusterTime)}
	}
	reply, _ := q.records.Database().RunCommand(ctx, bson.D{
		field("find", q.records.Name()),
		field("filter", bson.D{field(fieldID, d.ID), field(fieldRevision, d.Revision)}),
		field("projection", doc(fieldEnd, 1)),
		field("readConcern", concern),
	}).Raw()
	found, _ := reply.Lookup("cursor", "firstBatch", "0").DocumentOK()
	return found
}

// matchedNothing reports whether a reply shows that its command changed no record.
func matchedNothing(reply bson.Raw) bool {
	n, isCounted := reply.Lookup("n").AsInt64OK()
	return isCounted && n == 0
}

// followsInSameTerm reports whether one primary gave both replies, in that order. A majority that has
// the later one's position in the oplog then has the earlier write too. A router's replies have no position.
func followsInSameTerm(later, earlier bson.Raw) bool {
	laterTerm, laterTime, laterOK := oplogPosition(later)
	earlierTerm, earlierTime, earlierOK := oplogPosition(earlier)
	return laterOK && earlierOK && laterTerm == earlierTerm && !laterTime.Before(earlierTime)
}

func oplogPosition(reply bson.Raw) (term int64, at bson.Timestamp, ok bool) {
	term, hasTerm := reply.Lookup("opTime", "t").AsInt64OK()
	at.T, at.I, ok = reply.Lookup("opTime", "ts").TimestampOK()
	return term, at, ok && hasTerm
}
