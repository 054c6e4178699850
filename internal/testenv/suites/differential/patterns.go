package differential

import (
	"slices"

	"github.com/idem-go/idem/internal/testenv"
)

// Pattern is one way for an application to withdraw an account's whole balance. It's correct at an
// isolation level if only one of two concurrent withdrawals can be paid.
type Pattern struct {
	Name string

	statements []statement
	notOn      []testenv.Name // servers that lack its syntax

	locksThenReads bool // it needs a snapshot that's taken after its row lock
	locksTable     bool // it needs a snapshot that's taken after its table lock
}

// statement is SQL in which @ stands for the prefix of the tables' names.
type statement struct {
	sql string
	// isCondition means that the withdrawal is declined unless the statement selects a number above
	// 0 or changes a row.
	isCondition bool
}

func run(sql string) statement     { return statement{sql: sql} }
func require(sql string) statement { return statement{sql: sql, isCondition: true} }

var (
	sumLedger    = require("SELECT SUM(cents) FROM @entries WHERE account = 1")
	addEntry     = run("INSERT INTO @entries VALUES (1, -100)")
	lowerBalance = run("UPDATE @accounts SET balance = balance - 100 WHERE id = 1")

	withoutRowLocks = []testenv.Name{testenv.SQLite}
	allButPostgres  = []testenv.Name{testenv.SQLite, testenv.MySQL, testenv.MariaDB}
)

// LockThenSum is the pattern that overdraws an account if anything takes InnoDB's snapshot before
// the lock.
var LockThenSum = Pattern{
	Name: "lock the account, then sum the ledger", notOn: withoutRowLocks, locksThenReads: true,
	statements: []statement{require("SELECT id FROM @accounts WHERE id = 1 FOR UPDATE"), sumLedger, addEntry},
}

// UpdateThenSum is like [LockThenSum], but it also works on SQLite.
var UpdateThenSum = Pattern{
	Name: "update the account, then sum the ledger", locksThenReads: true,
	statements: []statement{run("UPDATE @accounts SET version = version + 1 WHERE id = 1"), sumLedger, addEntry},
}

var sumWithoutLock = Pattern{Name: "sum the ledger without a lock", statements: []statement{sumLedger, addEntry}}

// Patterns lists all patterns, including some that are correct only at the higher isolation levels.
var Patterns = []Pattern{
	LockThenSum,
	UpdateThenSum,
	sumWithoutLock,
	{
		Name: "take an advisory lock, then sum the ledger", notOn: allButPostgres,
		statements: []statement{require("SELECT 1 FROM pg_advisory_xact_lock(hashtext('@lock'))"), sumLedger, addEntry},
	},
	{
		Name: "lock the table, then sum the ledger", notOn: allButPostgres, locksTable: true,
		statements: []statement{run("LOCK TABLE @entries IN EXCLUSIVE MODE"), sumLedger, addEntry},
	},
	{
		Name: "read the balance with a lock", notOn: withoutRowLocks,
		statements: []statement{require("SELECT balance FROM @accounts WHERE id = 1 FOR UPDATE"), lowerBalance},
	},
	{
		Name:       "read the balance without a lock",
		statements: []statement{require("SELECT balance FROM @accounts WHERE id = 1"), lowerBalance},
	},
	{
		Name:       "update the balance if it's enough",
		statements: []statement{require("UPDATE @accounts SET balance = balance - 100 WHERE id = 1 AND balance >= 100")},
	},
	{
		Name:       "sum the ledger, then compare the version",
		statements: []statement{sumLedger, require("UPDATE @accounts SET version = 1 WHERE id = 1 AND version = 0"), addEntry},
	},
	{
		Name: "take the account from a queue", notOn: withoutRowLocks,
		statements: []statement{
			require("SELECT id FROM @accounts WHERE id = 1 FOR UPDATE SKIP LOCKED"), run("DELETE FROM @accounts WHERE id = 1"),
		},
	},
}

// deposit shares no row with another deposit, so any number of them can commit.
var deposit = Pattern{Name: "deposit", statements: []statement{run("INSERT INTO @entries VALUES (1, 100)")}}

func (p *Pattern) worksOn(server testenv.Name) bool { return !slices.Contains(p.notOn, server) }
