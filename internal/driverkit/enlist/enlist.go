// Package enlist connects a store's Enlist method with the engine, which a driver must not import.
// It's private because users need only that method and idem.WithOwnTransaction.
//
// Under idem.WithOwnTransaction, a function adds a commit mark to the transaction that it commits
// itself. The mark is a row, so it exists if and only if that transaction committed, and its
// primary key stops a second transaction from committing for the same key.
//
//   - The engine puts its [Run] in the function's context. The SQL and pgx drivers find that run
//     with [Transaction], and package call with [FindRun].
//   - The SQL driver provides [Marks] among its traits. The engine and package admin use them, and
//     idemtest wraps them.
//   - The adapters for gin and Fiber call [RegisterRouter], so that FindRun can look behind their
//     contexts.
//   - The engine returns [ErrAlreadyCommitted], and the HTTP, RPC, and MCP transports and idemtest
//     look for it.
package enlist

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
)

// Mark identifies a commit mark. Each generation of a key has at most one, so a key that expired or
// was forgotten starts afresh.
type Mark struct {
	Key        driver.Key
	Generation int64
	Token      driver.Token // the claim of the run that adds or looks for the mark
	Format     int
}

// Marks stores commit marks, and keeps each one for as long as its generation can run again.
type Marks interface {
	// Prepare may make Add faster. Call it before the function runs, because it may need a
	// connection.
	Prepare(ctx context.Context)
	// Add inserts the mark in the transaction that ctx carries. It returns false if the mark
	// already exists, and [ErrNoRecord] if it can tell that the mark would be stored apart from its
	// key's record.
	Add(ctx context.Context, m Mark) (added bool, err error)
	// RollBackIfOpen rolls back the transaction that ctx carries, and reports whether it was still
	// open. It sends nothing if it wasn't.
	RollBackIfOpen(ctx context.Context) bool
	// IsCommitted reports whether the mark exists. If an open transaction holds the mark, it waits
	// for that transaction to end.
	IsCommitted(ctx context.Context, m Mark) (bool, error)
	// IsCommittedInTx is like IsCommitted, but uses the ExactlyOnce transaction that ctx carries.
	IsCommittedInTx(ctx context.Context, m Mark) (bool, error)
	// IsVisible reports whether a plain read finds the mark. It's for operators, so it neither
	// writes nor waits, and it misses a commit that's still on its way. It uses only the mark's Key
	// and Generation.
	IsVisible(ctx context.Context, m Mark) (bool, error)
}

// MarkStepName is the name under which [driver.StepKeeper] lists a mark among its key's steps. A
// program can give a real step this name too.
const MarkStepName = "commit"

// ErrNoRecord means that the table in which a transaction would store its mark lacks the key's
// record. A retry would look for the mark in the wrong place, or a purge would delete it too early.
var ErrNoRecord = errors.New("the transaction cannot see the key's record, so committing it would not stop a retry; " +
	"unless the record was just deleted or lost, begin the transaction inside the function and on the store's pool, " +
	"select any tenant before you call idem, and pass WithPassiveHooks if the pool is only traced")

// ErrAlreadyCommitted means that Enlist found the key's mark. If the same run added that mark, the
// error is an idem.ErrConfig, because the function may be enlisting every transaction. But a
// correct retry loop receives it too, after it misses the reply to its commit, so a transport must
// ask its client to retry with the same key instead of reporting that the request failed.
var ErrAlreadyCommitted = errors.New("a transaction already committed for this key")

// Run is a run of a function, as seen by a driver or a client, neither of which links the engine.
type Run interface {
	// Enlist adds the run's commit mark to the transaction that ctx carries. txID is comparable and
	// identifies that transaction.
	Enlist(ctx context.Context, txID any) error
	// OutgoingKey derives the key for a request that's sent with ctx. It returns "" if a random key
	// is safe, and an error if the request must not be sent.
	OutgoingKey(ctx context.Context) (string, error)
}

// RunKey is the context key of the innermost [Run].
type RunKey struct{}

// Transaction enlists the transaction that ctx carries in the run that ctx belongs to, and does
// nothing outside a run. The returned context carries that run even if ctx is a router's own
// context, so that jobs start when the run ends.
func Transaction(ctx context.Context, txID any) (context.Context, error) {
	run := FindRun(ctx)
	if run == nil {
		return ctx, nil
	}
	if ctx.Value(RunKey{}) == nil {
		ctx = context.WithValue(ctx, RunKey{}, run)
	}
	return ctx, run.Enlist(ctx, txID)
}
