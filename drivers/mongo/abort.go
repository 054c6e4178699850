package idemmongo

import (
	"context"
	"errors"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// abortTimeout limits each request that aborts a transaction.
const abortTimeout = 5 * time.Second

// endTransaction aborts a transaction that the store began, unless it was committed, and ends its
// session. cause is the error that the call returns. If no server is reachable, the transaction
// stays open until its time limit.
func (q queryRunner) endTransaction(ctx context.Context, tx *transaction, cause error) {
	// Abort only a transaction that may still be open. If the function ended the session, the
	// client may have handed it to another caller, and the abort would end that caller's
	// transaction.
	if cause != nil && tx.committing || tx.session.TransactionRunning() {
		_ = q.abort(ctx, tx, cause)
	}
	tx.session.EndSession(expiredContext(ctx))
}

// expiredContext returns a context that makes the client update a session's state without sending
// anything.
func expiredContext(ctx context.Context) context.Context {
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), time.Unix(0, 0))
	cancel()
	return ctx
}

// abort ends the transaction on the servers, even if ctx is done. It avoids
// Session.AbortTransaction, which hides its errors. After that method, the client would also commit
// each of the application's later writes separately, and Session.WithTransaction would report
// success.
func (q queryRunner) abort(ctx context.Context, tx *transaction, cause error) error {
	unanswered := ctx.Err() != nil || errors.Is(cause, context.Canceled) || mongo.IsTimeout(cause) || mongo.IsNetworkError(cause)
	outside := withoutSession(context.WithoutCancel(ctx))
	inside := mongo.NewSessionContext(outside, tx.session)

	if tx.session.TransactionRunning() {
		ctx, cancel := context.WithTimeout(inside, abortTimeout)
		defer cancel()

		err := q.runAdminCommand(ctx, bson.D{field("abortTransaction", 1), field("writeConcern", doc("w", 1))}).Err()
		byConflict := hasCode(err, codeNoSuchTransaction) && hasCode(cause, codeWriteConflict)
		if (err == nil || byConflict || isAlreadyAbortedError(err)) && (!unanswered || !tx.ownedByStore) {
			return nil
		}
	}

	if tx.ownedByStore {
		_ = retryInterrupted(inside, q.supersedeTransaction)
	}

	// Only a transaction's router knows its shards, and the client unpins the session from that
	// router after an error. killSessions works through any router, because they all send it to
	// every shard. It spares a transaction whose commit already started.
	return retryInterrupted(outside, func(ctx context.Context) error {
		return q.runAdminCommand(ctx, doc("killSessions", bson.A{tx.session.ID()})).Err()
	})
}

// supersedeTransaction starts the session's next transaction on every shard that has records, which
// makes those shards refuse the previous one. Otherwise, a command that arrived after the abort
// would restart that transaction and lock its documents. The session comes from ctx.
func (q queryRunner) supersedeTransaction(ctx context.Context) error {
	session := mongo.SessionFromContext(ctx)
	_ = session.AbortTransaction(expiredContext(ctx))
	if err := session.StartTransaction(transactionOptions); err != nil {
		return err
	}
	_, err := q.records.CountDocuments(ctx, doc(fieldStepOf, recordID{}))
	return err
}

// retryInterrupted resends a request after an interruption, for up to abortTimeout.
func retryInterrupted(ctx context.Context, send func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, abortTimeout)
	defer cancel()
	for try := 1; ; try++ {
		err := send(ctx)
		if !isInterruption(err) || !waitBeforeRetry(ctx, try) {
			return err
		}
	}
}
