package idemmongo

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// abortWait limits each of the two ways to abort a transaction.
const abortWait = 3 * time.Second

// end aborts a transaction of the store unless it was committed, and ends its session. cause is the error that the call
// returns. If no server can be reached, the transaction lasts until its time limit.
func (q request) end(ctx context.Context, tx *transaction, cause error) {
	if cause != nil || tx.session.TransactionRunning() {
		_ = q.abort(ctx, tx, cause)
	}

	silent, cancel := context.WithCancel(ctx)
	cancel() // otherwise the client sends another abort
	tx.session.EndSession(silent)
}

// abort ends the transaction in the servers, even if ctx has ended. It does not use Session.AbortTransaction, which
// hides its errors. After that method, the client would also commit each further write of the application separately,
// and Session.WithTransaction would report success.
func (q request) abort(ctx context.Context, tx *transaction, cause error) error {
	ctx = withoutSession(context.WithoutCancel(ctx))
	if tx.session.TransactionRunning() {
		inside, cancel := context.WithTimeout(mongo.NewSessionContext(ctx, tx.session), abortWait)
		defer cancel()

		err := q.admin(inside, bson.D{field("abortTransaction", 1), field("writeConcern", doc("w", 1))}).Err()
		abortedByConflict := hasCode(err, codeNoSuchTransaction) && hasCode(cause, codeWriteConflict)
		if err == nil || abortedByConflict || wasAborted(err) {
			return nil
		}
	}

	// Only the router of a transaction knows its shards, and the client leaves that router after an error. Every router
	// sends killSessions to all shards. It spares a transaction whose commit has begun.
	ctx, cancel := context.WithTimeout(ctx, abortWait)
	defer cancel()
	for try := 1; ; try++ {
		err := q.admin(ctx, doc("killSessions", bson.A{tx.session.ID()})).Err()
		if !isInterruption(err) || !pauseAfter(ctx, try) {
			return err
		}
	}
}
