package engine

import (
	"context"
	"errors"
	"reflect"

	"github.com/idem-go/idem/driver"
)

// A context carries its innermost open transaction under [driver.TransactionKey]. Only this file reads that key. A
// transaction that the program has begun is there only after [Engine.withDriverContextValues].

// transactionFromContext returns the driver's value for the innermost open transaction of ctx, or nil.
func transactionFromContext(ctx context.Context) any { return ctx.Value(driver.TransactionKey{}) }

// inTransaction reports whether ctx carries an open transaction.
func inTransaction(ctx context.Context) bool { return transactionFromContext(ctx) != nil }

// Joins reports whether a call of e with ctx is a part of the transaction of the run that ctx belongs to.
func (e *Engine) Joins(ctx context.Context) bool {
	tx := transactionFromContext(ctx)
	if tx == nil || commitHooksFromContext(ctx) == nil { // the program has hidden that transaction, or has begun another one
		return false
	}
	if shared, ok := tx.(joinableTransaction); ok {
		return shared.JoinedBy(e.baseDriver)
	}
	return FromContext(ctx).engine.baseDriver == e.baseDriver
}

// joinableTransaction is a transaction that other drivers can join too.
type joinableTransaction interface{ JoinedBy(d driver.Driver) bool }

// mongoSession is what the client of MongoDB keeps in a context.
type mongoSession interface{ TransactionRunning() bool }

var errOuterMongoTransaction = errors.New("the function runs in its caller's MongoDB transaction, " +
	"so a rollback would undo its writes but keep idem's stored outcome; " +
	"call idem outside the transaction, or pass the context through a MongoDB store's FindTransaction")

// reportOuterMongoTransaction reports the first function that finds its caller's MongoDB transaction in its context.
func (r *Run) reportOuterMongoTransaction(s mongoSession) {
	hidden := reflect.ValueOf(s).IsZero()
	if !hidden && s.TransactionRunning() && !r.engine.txMisuseReported.Swap(true) {
		r.Task.Notify(r.Parent, Notice{Kind: NoticeTransaction, Fence: r.Fence, Attempt: r.Attempt, Err: errOuterMongoTransaction})
	}
}

// MarkTransactionUsed declares that the function of ctx need not ask for its transaction; see [Engine.reportUnusedTransaction].
func MarkTransactionUsed(ctx context.Context) {
	if tx, watched := transactionFromContext(ctx).(driver.WatchedTransaction); watched {
		tx.MarkUsed()
	}
}

var errTransactionUnused = errors.New("the ExactlyOnce function succeeded without using its transaction, so its writes can happen twice; " +
	"use idemsql.Tx(ctx) or idempgx.Tx(ctx) instead of the pool (on MongoDB, pass the function's context)")

// reportUnusedTransaction reports the first function that has succeeded without asking for the transaction in ctx.
func (e *Engine) reportUnusedTransaction(ctx context.Context, task Task) {
	tx, watched := transactionFromContext(ctx).(driver.WatchedTransaction)
	if watched && !tx.Used() && !e.txMisuseReported.Swap(true) {
		task.Notify(ctx, Notice{Kind: NoticeTransaction, Err: errTransactionUnused})
	}
}
