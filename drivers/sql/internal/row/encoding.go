package row

import (
	"bytes"
	"database/sql"
	"strconv"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	rules "github.com/idem-go/idem/internal/record"
)

// Some columns have a second meaning. Only this file knows how these are encoded. Earlier versions use the same rows,
// so an encoding never changes.
//
//	purge_at   From 0: when the row may be deleted. Below 0: when the key becomes unfinished, negated. From
//	           stepLinkPurgeAtBase: when a link is reviewed (see ../../steps.go), plus stepLinkPurgeAtBase. From eraseTaskPurgeAtBase:
//	           the same for an erase task (see ../../erase.go). One index finds all four.
//	outcome    Until the record is completed, the input of a function that can be resumed. After it has been erased, only
//	           its first byte, because earlier versions refuse a completed record without an outcome.
//	retention  -1: the record was forgotten. It has expired, and the row only preserves the fence.
//	tombstone  Below 0: there is no tombstone, and the value holds the record's marks, negated.
//	token      Zero: Resolve has written the record.

const (
	stepLinkPurgeAtBase    = `4000000000000000000`
	eraseTaskPurgeAtBase   = `5000000000000000000`
	eraseTaskPurgeAtOffset = 1e18 // from stepLinkPurgeAtBase to eraseTaskPurgeAtBase
)

// Conditions and assignments for statements.
const (
	IsPurgeable    = `purge_at BETWEEN :purge_from AND {started}`
	IsUnfinished   = `purge_at BETWEEN -{started} AND -1`
	IsToResume     = `purge_at < 0`
	IsDueFrom      = IsToResume + ` AND purge_at BETWEEN -{started} AND :until` // the first half lets the server use a partial index
	IsDueLink      = `purge_at BETWEEN ` + stepLinkPurgeAtBase + ` + :review_from AND ` + stepLinkPurgeAtBase + ` + {started}`
	IsDueEraseTask = `purge_at BETWEEN ` + eraseTaskPurgeAtBase + ` + :remind_from AND ` + eraseTaskPurgeAtBase + ` + {started}`
	HasNoInput     = `outcome IS NULL`

	DueAt                  = `-purge_at`
	LinkDueAt              = `purge_at - ` + stepLinkPurgeAtBase
	EraseTaskDueAt         = `purge_at - ` + eraseTaskPurgeAtBase
	LongestUnfinishedFirst = `purge_at DESC`

	ReviewAfterKeep = stepLinkPurgeAtBase + ` + {started} + :keep`
	ReviewTomorrow  = `purge_at = ` + stepLinkPurgeAtBase + ` + {started} + 86400000000`
	KeepOnlyMarks   = `tombstone = CASE WHEN tombstone < 0 THEN tombstone ELSE 0 END`

	EraseExpiredOutcome = `outcome = CASE WHEN state = 2 AND ended_at + retention < {started} THEN substr(outcome, 1, 1) ELSE outcome END`
)

// SetEraseTaskDueAfter makes the row that stmt.InsertLink inserts an erase task, which is due after the given µs.
func (a *Args) SetEraseTaskDueAfter(us int64) { a[param.Keep] = eraseTaskPurgeAtOffset + us }

// PostponeEraseTask returns the assignment that postpones an erase task by the given µs.
func PostponeEraseTask(us int64) string {
	return `purge_at = ` + eraseTaskPurgeAtBase + ` + {started} + ` + strconv.FormatInt(us, 10)
}

// PurgeAt returns the SQL for the purge_at that [Args.SetRetention] or [Args.ResumeAfter] has asked for. end is the SQL
// for the time from which they count.
func PurgeAt(end string) string { return `:sign * (` + end + ` + :keep)` }

// RenewedPurgeAt returns the SQL for the purge_at of a record whose lease now lasts until leaseEnd. greatest is the
// dialect's name for that function.
func RenewedPurgeAt(leaseEnd, greatest string) string {
	needed := leaseEnd + ` + ` + greatest + `(retention + ` + greatest + `(tombstone, 0), {memory})`
	return `CASE WHEN purge_at < 0 THEN -` + leaseEnd + ` ELSE purge_at + ` + greatest + `(0, ` + needed + ` - purge_at) END`
}

// setPurgeTime lets a purge delete the row when the retention and the tombstone are over, but not before
// [driver.FenceMemory] has passed. The time counts from the end of the lease, or from now if there is no lease.
func (a *Args) setPurgeTime(unit, retention, tombstone time.Duration) {
	a[param.Sign] = int64(1)
	a[param.Keep] = nil
	if retention != driver.RetainForever && tombstone != driver.RetainForever {
		a[param.Keep] = max(Micros(retention, unit)+Micros(tombstone, unit), FenceMemory)
	}
}

// ResumeAfter makes the key unfinished after the given µs, which count as in setPurgeTime. No purge deletes the row.
func (a *Args) ResumeAfter(us int64) {
	a[param.Sign] = int64(-1)
	a[param.Keep] = us
}

// DueFrom makes IsDueFrom leave out the keys that have been due since before the given time.
func (a *Args) DueFrom(us int64) { a[param.Until] = -us }

// setInput stores an input, or none if it is empty.
func (a *Args) setInput(input []byte) { a[param.Outcome] = Blob(input) }

// setForgotten makes the record expire at once.
func (a *Args) setForgotten(unit time.Duration) {
	a[param.To] = int64(driver.StateReleased)
	a.SetRetention(unit, 0, 0)
	a[param.Retention] = int64(-1)
}

// Marks are flags of a generation that has no outcome. An older version of idem clears them when it changes the record.
type Marks int64

const (
	markStepsKept Marks = 1 << iota // see [driver.ClaimResult.StepsKept]
	markResolved                    // no run has begun since the key was resolved as not run
)

// MarksOf returns the marks that store the flags of a record.
func MarksOf(r *rules.Record) (m Marks) {
	if r.StepsKept {
		m |= markStepsKept
	}
	if r.Resolved && r.Token != NoOwner && r.State != driver.StateUncertain {
		m |= markResolved
	}
	return m
}

// decodeTombstoneColumn returns the tombstone and the marks in a value of the column tombstone.
func decodeTombstoneColumn(column sql.NullInt64) (sql.NullInt64, Marks) {
	if column.Int64 >= 0 {
		return column, 0
	}
	return sql.NullInt64{Valid: true}, Marks(-column.Int64)
}

// SetMarks stores the marks. Call it after the tombstone is set. A record with a tombstone has no marks.
func (a *Args) SetMarks(m Marks) {
	if tombstone, ends := a[param.Tombstone].(int64); ends && tombstone <= 0 {
		a[param.Tombstone] = -int64(m)
	}
}

// NoOwner is the token of a record that Resolve has written. No claim has it.
var NoOwner driver.Token

// isResolvedAsNotRun reports whether the key was resolved as not run, and no run has begun since.
func (r *Record) isResolvedAsNotRun() bool {
	return r.marks&markResolved != 0 || r.State == driver.StateReleased && bytes.Equal(r.Token, NoOwner[:])
}
