// Package differential checks that a transaction that's correct without idem stays correct with it.
// It races two withdrawals with different keys, first in plain transactions and then through idem,
// and lets one overtake the other before each statement in turn. Whatever the plain transactions
// prevent, idem must prevent too.
package differential

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// Body is the application's work, which finds its transaction in the context.
type Body = func(context.Context) error

// Way gives a body a transaction.
type Way struct {
	Name string
	// Prepare, which may be nil, is called for each key before any transaction begins.
	Prepare func(key string) error
	// Run runs the body in a transaction, and commits it if the body succeeds.
	Run func(key string, body Body) error
	// ReadsBeforeClaim marks a call that looks up older records in an open transaction, which is a
	// documented exception.
	ReadsBeforeClaim bool
}

// Client runs statements in the transaction of a context.
type Client interface {
	// Number returns the number that a query selects, or 0 if it selects no row.
	Number(ctx context.Context, query string) (int64, error)
	// Exec returns how many rows a statement changed.
	Exec(ctx context.Context, statement string) (int64, error)
}

// Bank is a database with one account and its ledger.
type Bank struct {
	Server testenv.Name
	DB     *sql.DB
	Level  sql.IsolationLevel // what all ways use
	Prefix string             // the name of idem's table, with which the bank's tables begin too
	Client Client
}

// CreateTables creates the bank's tables, and drops them when the test ends.
func (b *Bank) CreateTables(t *testing.T) {
	t.Helper()
	b.exec(t, "CREATE TABLE @accounts (id int PRIMARY KEY, balance int, version int)", "CREATE TABLE @entries (account int, cents int)")
	t.Cleanup(func() { b.exec(t, "DROP TABLE @accounts", "DROP TABLE @entries") })
}

// Compare checks that each pattern that's correct in a plain transaction is also correct in each of
// the other ways.
func (b *Bank) Compare(t *testing.T, patterns []Pattern, plain Way, ways []Way) {
	t.Helper()
	if b.Server != testenv.SQLite && b.Level != sql.LevelSerializable && !b.overdraws(t, &sumWithoutLock, &plain) {
		t.Fatal("withdrawals without a lock didn't overdraw the account, so the race can't find an overdraft")
	}

	for _, p := range patterns {
		if !p.worksOn(b.Server) {
			continue
		}
		if b.overdraws(t, &p, &plain) {
			if p.locksThenReads && b.Level == sql.LevelDefault {
				t.Errorf("%s: a plain transaction overdrew the account at the default level, so there's nothing to compare", p.Name)
			}
			continue
		}
		for _, w := range ways {
			if !b.isDocumentedException(&p, &w) && b.overdraws(t, &p, &w) {
				t.Errorf("%s: %s: both withdrawals were paid, but only one is in a plain transaction", w.Name, p.Name)
			}
		}
	}
}

// CheckUnrelatedCalls checks that two calls that share no key and no row neither wait for each
// other nor fail or run again. It isn't for PostgreSQL at SERIALIZABLE, which reports some needless
// conflicts depending on where the rows happen to be stored.
func (b *Bank) CheckUnrelatedCalls(t *testing.T, ways []Way) {
	t.Helper()
	for _, w := range ways {
		got := b.race(t, &deposit, &w, 0)
		if err := errors.Join(got.calls[0].err, got.calls[1].err); err != nil {
			t.Errorf("%s: got %v, want both calls to commit", w.Name, err)
		}
		if runs := got.calls[0].runs + got.calls[1].runs; runs != 2 || got.waited {
			t.Errorf("%s: got %d runs and waited=%v, want 2 runs and no wait", w.Name, runs, got.waited)
		}
	}
}

// isDocumentedException reports whether docs/how-to/use-transactions.md#use-idems-transaction warns about the
// combination.
func (b *Bank) isDocumentedException(p *Pattern, w *Way) bool {
	if b.Server == testenv.Postgres {
		return p.locksTable && b.Level > sql.LevelReadCommitted
	}
	isRepeatableRead := b.Level == sql.LevelDefault || b.Level == sql.LevelRepeatableRead
	return b.Server != testenv.SQLite && isRepeatableRead && p.locksThenReads && w.ReadsBeforeClaim
}

// overdraws reports whether any interleaving pays both withdrawals.
func (b *Bank) overdraws(t *testing.T, p *Pattern, w *Way) bool {
	t.Helper()
	for pauseAt := range len(p.statements) + 1 {
		paid := 0
		for _, c := range b.race(t, p, w, pauseAt).calls {
			if c.err != nil && !errors.Is(c.err, errDeclined) { // a conflict, after which a client would try again
				c.err = w.Run(c.key, func(ctx context.Context) error { return b.apply(ctx, p, func(int) {}) })
			}
			if c.err == nil {
				paid++
			} else if !errors.Is(c.err, errDeclined) {
				t.Errorf("%s: %s: the retry of a withdrawal failed: %v", w.Name, p.Name, c.err)
			}
		}
		if paid == 0 {
			t.Errorf("%s: %s: no withdrawal was paid when one paused at statement %d", w.Name, p.Name, pauseAt)
		}
		if paid > 1 {
			return true
		}
	}
	return false
}

func (b *Bank) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, s := range statements {
		_, err := b.DB.ExecContext(context.WithoutCancel(t.Context()), b.withTableNames(s))
		testenv.Must(t, err)
	}
}

func (b *Bank) withTableNames(text string) string { return strings.ReplaceAll(text, "@", b.Prefix+"_") }
