package idem

import (
	"context"

	"github.com/idem-go/idem/internal/engine"
)

// AfterCommit runs f after the transaction of the ExactlyOnce function in ctx has been committed, before
// the call returns. If ctx carries no transaction, it runs f at once. f does not run after a rollback, for
// a run that is repeated, or for a replay. It is lost if the process dies after the commit. So use it for
// work such as dropping a cache entry, and [Later] for work that must not be lost.
//
// Functions run in the order in which they were added. Their context has the values of ctx, but no
// transaction, and it is never cancelled. If the caller's context is cancelled during the commit, or the
// commit's reply is lost, they run in the background when the store has confirmed the commit. idem asks
// it for up to an hour; see [Operation.Drain]. A panic after a commit is logged, and changes nothing
// else.
//
// AfterCommit returns [ErrConfig] and does not run f if the program has passed its own transaction to
// Join, because idem cannot see that commit. Call it when that transaction has ended instead. A
// transaction or savepoint that the program begins without Join is invisible to idem: f then runs even if
// that is rolled back. AfterCommit may be called concurrently.
func AfterCommit(ctx context.Context, f func(context.Context)) error {
	if f == nil {
		return configError("", "AfterCommit: the function is nil")
	}
	err := engine.AfterCommit(ctx, f)
	if err == nil {
		return nil
	}

	refused := configError("", "AfterCommit: %w", err)
	if run := engine.FromContext(ctx); run != nil { // also send a notice, because the program may ignore the returned error
		callOfRun(run).Notify(ctx, engine.Notice{Kind: engine.NoticeTransaction, Err: refused})
	}
	return refused
}
