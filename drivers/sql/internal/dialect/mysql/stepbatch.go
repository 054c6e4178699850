package mysql

import (
	"context"
	"slices"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/driverkit/batch"
)

// A batch of steps reports its time × stepCountBase + the number of steps that it stored as its
// insert ID. The number of affected rows can't tell how many it stored, because a step counts as
// two to four rows, depending on whether its link existed.
const stepCountBase = batch.Size + 1

var (
	// mysqlBatchStepsSQL is stmt.CompleteStep for the members whose claims are held and not locked.
	mysqlBatchStepsSQL = dialect.InsertLinkColumns + `
SELECT IF(n.is_link, :link_scope, :scope), IF(n.is_link, :link_id, :id), :format, {completed}, 1, 1, :token,
	LAST_INSERT_ID({started} * ` + strconv.Itoa(stepCountBase) + ` + b.held) DIV ` + strconv.Itoa(stepCountBase) + `,
	{started}, 1, FALSE, {started}, {started}, 0, ` + dialect.OwnLinkReview + `, :link_outcome
FROM (SELECT b.*, COUNT(*) OVER () AS held FROM {members}` + joinRecordsByKeySQL + whereClaimHeldSQL + ` FOR UPDATE OF t SKIP LOCKED) AS b,
	` + linkAndStepSQL + updateLinkOrStepSQL

	mariadbBatchInsertLinksSQL = `SET STATEMENT innodb_lock_wait_timeout = 0 FOR ` + dialect.SelectOwnLinks + `
FROM {members} ON DUPLICATE KEY UPDATE outcome = :link_outcome`
)

// newMySQLStepBatch stores the steps and their links with one statement. If it can't tell that it
// stored all of them, a second statement finds out which ones it did.
func newMySQLStepBatch(d *dialect.Dialect, table string) dialect.Batch {
	steps := compileBatchStatement(d, table, mysqlBatchStepsSQL)
	times := compileBatchStatement(d, table, batchReadCompletionTimesSQL)

	return func(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
		insertID, changed, err := steps.execBatch(ctx, conn, members)
		if err != nil || changed == 0 {
			return err
		}
		at, stored := row.InsertTime(insertID/stepCountBase), insertID%stepCountBase
		if at != 0 && stored == int64(len(members)) {
			for _, m := range members {
				m.WrittenAt = at
			}
			return nil
		}

		if d.QueryBatchResults(ctx, conn, times.sql, times.encodeArgs(members), members) != nil {
			// Hide the read's error, which could suggest that nothing changed although the INSERT
			// was committed.
			return driver.ErrUnknown
		}
		if at == 0 { // a trigger or an AUTO_INCREMENT column hid the insert ID
			at = sharedWriteTime(members)
		}
		for _, m := range members {
			if m.WrittenAt != at {
				m.WrittenAt = 0
			}
		}
		return nil
	}
}

// sharedWriteTime returns the time at which all members were written, or 0 if their times differ. If
// a batch wrote any of them, that's the batch's time.
func sharedWriteTime(members []*dialect.BatchRequest) int64 {
	at := members[0].WrittenAt
	if slices.ContainsFunc(members, func(m *dialect.BatchRequest) bool { return m.WrittenAt != at }) {
		return 0
	}
	return at
}

// newMariaDBStepBatch inserts the steps' links, and then stores their outcomes.
func newMariaDBStepBatch(d *dialect.Dialect, table string, complete dialect.Batch) dialect.Batch {
	links := compileBatchStatement(d, table, mariadbBatchInsertLinksSQL)

	return func(ctx context.Context, conn sqlconn.Statements, members []*dialect.BatchRequest) error {
		if _, _, err := links.execBatch(ctx, conn, members); err != nil {
			return err
		}
		return complete(ctx, conn, members)
	}
}
