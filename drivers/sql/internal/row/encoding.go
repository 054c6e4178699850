package idemsql

import (
	"bytes"
	"database/sql"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	rules "github.com/idem-go/idem/internal/record"
)

// Some columns have a second meaning. Only this file knows how these are encoded. Earlier versions use the same rows,
// so an encoding never changes.
//
//	purge_at   From 0: when the row may be deleted. Below 0: when the key becomes unfinished, negated. From
//	           reviewBase: when a link is reviewed (see steps.go), plus reviewBase. From reminderBase:
//	           the same for a reminder (see erase.go). One index finds all four.
//	outcome    Until the record is completed, the input of a function that can be resumed. After it has been erased, only
//	           its first byte, because earlier versions refuse a completed record without an outcome.
//	retention  -1: the record was forgotten. It has expired, and the row only preserves the fence.
//	tombstone  Below 0: there is no tombstone, and the value holds the record's marks, negated.
//	token      Zero: Resolve has written the record.

const (
	reviewBase     = `4000000000000000000`
	reminderBase   = `5000000000000000000`
	reminderOffset = 1e18 // from reviewBase to reminderBase
)

// Conditions and assignments for statements.
const (
	isPurgeable  = `purge_at BETWEEN 0 AND {started}`
	isUnfinished = `purge_at BETWEEN -{started} AND -1`
	isToResume   = `purge_at < 0`
	isDueFrom    = isToResume + ` AND purge_at BETWEEN -{started} AND :until` // the first half lets the server use a partial index
	isToReview   = `purge_at BETWEEN ` + reviewBase + ` AND ` + reviewBase + ` + {started}`
	isToRemind   = `purge_at BETWEEN ` + reminderBase + ` AND ` + reminderBase + ` + {started}`
	hasNoInput   = `outcome IS NULL`

	dueAt                  = `-purge_at`
	longestUnfinishedFirst = `purge_at DESC`

	reviewAfterKeep = reviewBase + ` + {started} + :keep`
	reviewTomorrow  = `purge_at = ` + reviewBase + ` + {started} + 86400000000`
	keepOnlyMarks   = `tombstone = CASE WHEN tombstone < 0 THEN tombstone ELSE 0 END`

	eraseExpiredOutcome = `outcome = CASE WHEN state = 2 AND ended_at + retention < {started} THEN substr(outcome, 1, 1) ELSE outcome END`
)

// remindAfter makes the row that stLink inserts a reminder, which is due after the given µs.
func (a *args) remindAfter(us int64) { a[pKeep] = reminderOffset + us }

// remindAgainAfter returns the assignment that postpones a reminder by the given µs.
func remindAgainAfter(us int64) string {
	return `purge_at = ` + reminderBase + ` + {started} + ` + strconv.FormatInt(us, 10)
}

// purgeAt returns the SQL for the purge_at that [args.purgeAfter] or [args.resumeAfter] has asked for. end is the SQL
// for the time from which they count.
func purgeAt(end string) string { return `:sign * (` + end + ` + :keep)` }

// renewedPurgeAt returns the SQL for the purge_at of a record whose lease now lasts until leaseEnd. greatest is the
// dialect's name for that function.
func renewedPurgeAt(leaseEnd, greatest string) string {
	needed := leaseEnd + ` + ` + greatest + `(retention + ` + greatest + `(tombstone, 0), {memory})`
	return `CASE WHEN purge_at < 0 THEN -` + leaseEnd + ` ELSE purge_at + ` + greatest + `(0, ` + needed + ` - purge_at) END`
}

// purgeAfter lets a purge delete the row when the retention and the tombstone are over, but not before
// [driver.FenceMemory] has passed. The time counts from the end of the lease, or from now if there is no lease.
func (a *args) purgeAfter(d *dialect, retention, tombstone time.Duration) {
	a[pSign] = int64(1)
	a[pKeep] = nil
	if retention != driver.RetainForever && tombstone != driver.RetainForever {
		a[pKeep] = max(d.us(retention)+d.us(tombstone), fenceMemory)
	}
}

// resumeAfter makes the key unfinished after the given µs, which count as in purgeAfter. No purge deletes the row.
func (a *args) resumeAfter(us int64) {
	a[pSign] = int64(-1)
	a[pKeep] = us
}

// dueFrom makes isDueFrom leave out the keys that have been due since before the given time.
func (a *args) dueFrom(us int64) { a[pUntil] = -us }

// setInput stores an input, or none if it is empty.
func (a *args) setInput(input []byte) { a[pOutcome] = blob(input) }

// setForgotten makes the record expire at once.
func (a *args) setForgotten(d *dialect) {
	a[pTo] = int64(driver.StateReleased)
	a.setLife(d, 0, 0)
	a[pRetention] = int64(-1)
}

// marks describe a generation that has no outcome. A version that does not know them removes them when it changes
// the record.
type marks int64

const (
	markStepsKept marks = 1 << iota // see [driver.ClaimResult.StepsKept]
	markResolved                    // no run has begun since the key was resolved as not run
)

// marksOf returns the marks that store the flags of a record.
func marksOf(r *rules.Record) (m marks) {
	if r.StepsKept {
		m |= markStepsKept
	}
	if r.Resolved && r.Token != noOwner && r.State != driver.StateUncertain {
		m |= markResolved
	}
	return m
}

// splitMarks returns the tombstone and the marks in a value of the column tombstone.
func splitMarks(column sql.NullInt64) (sql.NullInt64, marks) {
	if column.Int64 >= 0 {
		return column, 0
	}
	return sql.NullInt64{Valid: true}, marks(-column.Int64)
}

// setMarks stores the marks. Call it after the tombstone is set. A record with a tombstone has no marks.
func (a *args) setMarks(m marks) {
	if tombstone, ends := a[pTombstone].(int64); ends && tombstone <= 0 {
		a[pTombstone] = -int64(m)
	}
}

// noOwner is the token of a record that Resolve has written. No claim has it.
var noOwner driver.Token

// resolved reports whether the key was resolved as not run, and no run has begun since.
func (r *record) resolved() bool {
	return r.marks&markResolved != 0 || r.state == driver.StateReleased && bytes.Equal(r.token, noOwner[:])
}
