// Package sqlsim connects package idemtest with the SQL clients whose statements it fails.
//
// idemtest implements [Simulator], and its Process embeds a [Holder]. idemtest's own database/sql
// driver (package sqlview) and package idempgxtest report each statement to the simulator, and
// inject the faults that it returns. Users need only the pool that they receive from one of those
// two, so the simulator is private.
package sqlsim

import "context"

// Simulator is one simulated process, as a client sees it.
type Simulator interface {
	// Watch announces a pool that the client opened for the process, and turns on idemtest's checks
	// of SQL.
	Watch(pool Pool)
	// Connect announces a new connection.
	Connect() Session
}

// Pool describes a pool that belongs to one process.
type Pool struct {
	// Close is called once, when the process ends. It must end every transaction and refuse all
	// later statements. It must not wait for connections to be returned, because a crashed process
	// never returns them.
	Close func()
}

// Session follows one connection. It's safe for concurrent use.
type Session interface {
	// Before must be called before each statement, including those that begin and end a
	// transaction. It returns the fault that the client must inject, which is always zero for a
	// rollback. If the process crashes, Before blocks for the rest of the schedule, so the caller
	// must not hold a lock that [Pool.Close] needs.
	Before(ctx context.Context, s Statement) Fault
	// After must be called once the statement ends, even if it failed or was never sent. For a
	// batch, call Before once and After for each statement.
	After(ctx context.Context, s Statement, r Result)
	// End reports that the connection is gone, along with any transaction.
	End()
}

// Statement is a SQL statement.
type Statement struct {
	Text string
	Args []any // these only tell statements with the same text apart, so a client may leave them out

	// EndsWithContext is for BEGIN. It means that the client rolls the transaction back once the
	// statement's context is done, as database/sql does and pgx doesn't.
	EndsWithContext bool
}

// Result is what the database did with a statement. It disregards a lost reply.
type Result struct {
	Err       error
	Unchanged bool // the statement is known to have changed no rows
}

// Fault tells a client how to fail a statement. The zero value means that the statement is sent as
// usual.
type Fault struct {
	// Err is the error that the application receives. Unless LosesReply is set, the client doesn't
	// send the statement, and sends [InvalidStatement] instead if a transaction is open.
	Err error
	// LosesReply means that the client sends the statement, which is always a commit, and then
	// fails anyway. The error must not claim that nothing was sent.
	LosesReply bool
}

// InvalidStatement fails on every database, which makes the database react as it would to a real
// error. PostgreSQL aborts the transaction, while MySQL and SQLite let it continue.
const InvalidStatement = "SELECT idemtest_simulated_outage"

// Holder gives a [Simulator] to the type that embeds it, without adding to that type's exported
// names.
type Holder struct{ held Simulator }

// NewHolder returns a holder of s.
func NewHolder(s Simulator) Holder { return Holder{held: s} }

func (h Holder) simulator() Simulator { return h.held }

// Of returns the simulator of an *idemtest.Process.
func Of(process interface{ simulator() Simulator }) Simulator { return process.simulator() }
