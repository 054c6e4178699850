package idemsql

import (
	"context"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/failure"
)

// Dialect is a database system.
type Dialect uint8

// The supported database systems.
const (
	SQLite     Dialect = 1
	PostgreSQL Dialect = 2
	MySQL      Dialect = 3
	MariaDB    Dialect = 4
)

// String returns the name of the database.
func (d Dialect) String() string {
	if s := d.spec(); s != nil {
		return s.title
	}
	return "Dialect(" + strconv.Itoa(int(d)) + ")"
}

// spec returns what the package knows of the dialect, or nil if there is no such dialect.
func (d Dialect) spec() *dialect {
	all := [...]*dialect{SQLite: &sqlite, PostgreSQL: &postgres, MySQL: &mysql, MariaDB: &mariadb}
	if int(d) >= len(all) {
		return nil
	}
	return all[d]
}

// statementID is the number of one of a dialect's statements.
type statementID int

const (
	// stRead returns the record of a key, and the database's time.
	stRead statementID = iota
	// stClaim inserts a record for a new key, and returns the time of the claim. If there is a record, it returns
	// recordExists or no row. If dialect.answers is set, it also returns the record.
	stClaim
	// stTake claims a key whose record was read, if the record has not changed since.
	stTake
	// stComplete, stRelease and stRenew change a record that is claimed with :token. stComplete stores an outcome.
	// stRelease leaves a record with an input alone.
	stComplete
	stRelease
	stRenew
	// stResolve changes a record that was read, if it has not changed since.
	stResolve
	// stPurge deletes up to :limit records that are not needed any more.
	stPurge
	// stList returns up to :limit records that follow a key, in the order of the keys.
	stList
	// stUnfinished returns up to :limit records of a scope whose functions have to run again, each after the time since
	// which it is due. stDueAt returns that time for a key.
	stUnfinished
	stDueAt
	// stHasDueIndex returns 0 if the table lacks the index of unfinished keys, as those of earlier versions do.
	// stUnfinishedByIndex is stUnfinished for a table that has it. Only MySQL and MariaDB have that statement.
	stHasDueIndex
	stUnfinishedByIndex
	// stCount returns the number of the records of a scope that are unfinished or can become so, and the age of the oldest.
	stCount
	// stPostpone postpones a record returned by stUnfinished, if it has not changed since it was read, and is not locked.
	stPostpone
	// stDiscard deletes a damaged record, unless its token and its fence have changed since it was read.
	stDiscard
	// stTouch adds :raise to the attempt of a record that has the token; see [Store.confirm].
	stTouch
	// stLink inserts a link that is reviewed after :keep, or replaces the name in an existing one; see steps.go.
	stLink
	// stLinks returns the links with IDs between :id and :before. stLinksToReview returns up to :limit links that are due.
	stLinks
	stLinksToReview
	// stReminders returns up to :limit reminders that are due; see erase.go.
	stReminders

	// stClaimInside replaces stClaim in a transaction. It locks the key without waiting. If it
	// creates no record, stReadInside returns recordExists and the committed record, or
	// lockedElsewhere. If dialect.answersInside is set, stClaimInside also returns the record that exists, even if it
	// has not got the lock, and the schema of the table.
	stClaimInside
	stReadInside
	// stCompleteOrFail is stComplete, but fails with claimGone if it changes no record. Only PostgreSQL has it.
	stCompleteOrFail
	// stSchedule inserts a released record with an input, whose function has not run, and returns the time. If there is a
	// record, it returns recordExists or no row.
	stSchedule
	// stLocate is like stRead, but notices a changed search_path; see findHome. Only PostgreSQL has it.
	stLocate
	statementCount
)

// insertLink is the beginning of stLink. To every other statement, a link is a completed record that never expires.
const insertLink = `
INSERT INTO {table} (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
	claimed_at, ended_at, tombstone, purge_at, outcome)
VALUES (:scope, :id, :format, 2, 1, 1, :token, {started}, {started}, 1, FALSE, {started}, {started}, 0, ` + reviewAfterKeep + `, :outcome)
`

// insertScheduled is the beginning of stSchedule.
const insertScheduled = `
INSERT INTO {table} (scope, id, format, state, guarantee, on_lapse, token, fence, generation, attempt, took_over,
	fingerprint, claimed_at, ended_at, tombstone, purge_at, outcome)
`

// countToResume is stCount without the condition on the scope.
const countToResume = `SELECT COUNT(*), COALESCE({started} - MIN(generation), 0) FROM {table} WHERE ` + isToResume

// portable holds the statements that are the same in all dialects.
var portable = [statementCount]string{
	stDiscard:       `DELETE FROM {table} WHERE scope = :scope AND id = :id AND (token = :token OR fence = :fence)`,
	stTouch:         `UPDATE {table} SET attempt = attempt + :raise WHERE scope = :scope AND id = :id AND token = :token`,
	stDueAt:         `SELECT ` + dueAt + ` FROM {table} WHERE scope = :scope AND id = :id AND ` + isToResume,
	stLinks:         `SELECT scope, id, {record} FROM {table} WHERE scope = :scope AND id > :id AND id < :before` + allRows,
	stLinksToReview: `SELECT scope, id, {record} FROM {table} WHERE ` + isToReview + ` ORDER BY purge_at LIMIT :limit`,
	stReminders:     `SELECT scope, id, {record} FROM {table} WHERE ` + isToRemind + ` ORDER BY purge_at LIMIT :limit`,
}

// A claim statement that creates a record returns the time of the claim. Otherwise it returns one of these numbers.
const (
	recordExists    = 0
	lockedElsewhere = 1 // another transaction has locked the key
)

// dialect contains everything that differs between the databases. Its SQL contains {names} and :parameters, which
// [dialect.compile] replaces. In the SQL, the state 1 is claimed, 3 is uncertain and 5 is released; see [driver.State].
type dialect struct {
	name, title string
	oldest      [2]int // the oldest version that is supported

	now      string        // the time, in µs since 1970
	started  string        // the time at which the statement began
	unit     time.Duration // the resolution of the clock
	numbers  string        // a record's numeric columns and {time}, as one string; see [numbers]
	numbered string        // what a numbered placeholder begins with; empty: placeholders are question marks

	templates     [statementCount]string
	answers       bool // stClaim also returns the record that exists
	answersInside bool // so does stClaimInside
	insertIDs     bool // writes return their number as the last insert ID, not as a row

	singleWriter   bool
	lockOf         func(table string, k driver.Key) any // the value of :lock
	lockEndsWithTx bool                                 // the end of the transaction releases the lock; otherwise the commitGuard does
	guard          func() commitGuard                   // nil: the database never ends a transaction by itself
	inBatches      *sqlconn.Setting                     // what the connection of a batch needs; may be nil

	server sqlconn.Server // nil: the database runs in this process

	maxOutcome int // in bytes
	kindOf     func(error) failure.Kind
	settings   func(context.Context, *verification) error // what Verify checks besides the schema

	schema                                string // the folder of the migrations
	migrateLock                           string // a query that takes the migration lock and returns 1; if empty, migrateBegin takes the lock
	migrateBegin, migrateEnd, migrateUndo []string
	versioned                             string // a query that returns 1 if the schema version table exists, otherwise 0
	addDueIndex                           string // see stHasDueIndex
}
