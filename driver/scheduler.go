package driver

import "context"

// Scheduler is a [Resumer] that can store a call in a transaction, so that its function runs after the commit. Outside
// of transactions, the engine does that with [Driver.Claim] and [Driver.Release].
type Scheduler interface {
	// Schedule makes a key unfinished without running its function. It writes in the transaction that ctx carries, so
	// others see nothing before the commit, and nothing after a rollback. p.Input is not empty.
	//
	// Schedule decides as [Driver.Claim] does. If the claim is granted, it releases the key in the same transaction, as
	// with [ReleaseParams.Unfinished] and [ReleaseParams.NotBegun]; of the result, only Decision is then needed. Otherwise
	// it changes nothing, and returns the answer of Claim. It may leave a released key as it is if that has the same Input.
	//
	// If another transaction has written the key, Schedule waits for it, or returns [ErrConflict] or a [DecisionInFlight]
	// without an Input. It returns [ErrInvalid] if ctx carries no transaction that the store can write in. It may be called
	// concurrently with [Transactor.Transact] in the same transaction; the rollback of such a call must not undo it.
	Schedule(ctx context.Context, p ClaimParams) (ClaimResult, error)
}
