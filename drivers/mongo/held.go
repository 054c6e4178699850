package idemmongo

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"

	"github.com/idem-go/idem/internal/base/wait"
)

var probeBackoff = wait.Backoff{First: 10 * time.Millisecond, Longest: 100 * time.Millisecond}

var probeOptions = options.Transaction().
	SetReadPreference(readpref.Primary()).
	SetReadConcern(readconcern.Local()).
	SetWriteConcern(writeconcern.W1())

// heldWatch lets the writes with the same filter share one caller's probes.
type heldWatch struct {
	done chan struct{} // closed after the other fields are set

	freed  bool // false if that caller gave up first
	waited bool // a probe found a transaction
}

// waitIfKnownHeld is like waitIfHeld, but sends nothing unless another write is already waiting for
// the same records.
func (q queryRunner) waitIfKnownHeld(ctx context.Context, c writeCommand) (waited bool, err error) {
	if _, known := q.heldWatches.Load(c.watchKey()); !known {
		return false, nil
	}
	return q.waitIfHeld(ctx, c)
}

// waitIfHeld waits until no transaction holds the command's records, and reports whether it had to.
func (q queryRunner) waitIfHeld(ctx context.Context, c writeCommand) (waited bool, err error) {
	if q.beforeHeldWait != nil {
		q.beforeHeldWait()
	}
	key, mine := c.watchKey(), &heldWatch{done: make(chan struct{})}
	for {
		stored, taken := q.heldWatches.LoadOrStore(key, mine)
		if !taken {
			break
		}
		other, _ := stored.(*heldWatch)
		select {
		case <-other.done:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		if other.freed {
			return other.waited, nil
		}
	}
	defer close(mine.done)
	defer q.heldWatches.Delete(key)

	for try := 1; q.isHeld(ctx, c) && wait.Sleep(ctx, probeBackoff.Jittered(try)); try++ {
		mine.waited = true
	}
	err = ctx.Err()
	mine.freed = err == nil
	return mine.waited, err
}

func (c writeCommand) watchKey() string {
	filter, _ := bson.Marshal(c.filter) // if this fails, so does the command
	return string(filter)
}

// isHeld reports whether a transaction holds one of the command's records, or false if it can't tell.
//
// Only a write in another transaction finds that out without waiting. So that a crash can't leave
// that transaction open, the same command goes on to fail, which makes the server abort it.
func (q queryRunner) isHeld(ctx context.Context, c writeCommand) bool {
	session, err := q.client().StartSession()
	if err != nil {
		return false
	}
	defer session.EndSession(expiredContext(ctx))
	if session.StartTransaction(probeOptions) != nil {
		return false
	}

	_, err = q.send(mongo.NewSessionContext(ctx, session), c.probe())
	if err == nil { // no record matched, so the transaction holds none
		_ = session.AbortTransaction(ctx)
	}
	return hasCode(err, codeWriteConflict)
}

// probe returns a command that writes to the same records as c and then fails, by inserting the same
// _id twice, or by incrementing a string.
func (c writeCommand) probe() writeCommand {
	if c.name == commandInsert {
		return writeCommand{name: commandInsert, arguments: doc("documents", bson.A{c.filter, c.filter})}
	}
	return writeCommand{name: commandUpdate, arguments: doc("updates", bson.A{
		updateManyStatement(c.filter, doc("$set", doc("probe", ""))),
		updateManyStatement(c.filter, doc("$inc", doc("probe", 1))),
	})}
}
