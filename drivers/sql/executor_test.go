package idemsql

import (
	sqldriver "database/sql/driver"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
)

// A trigger hides the insert ID, and an AUTO_INCREMENT column replaces that of an INSERT.
func TestWriteOnMySQLCountsAsDoneOnlyIfItProvablyChangedTheRecord(t *testing.T) {
	t.Parallel()
	type write struct {
		id          stmt.ID
		reply, read stagedReply
		n           int64 // 0 if the write isn't done
		want        []error
	}
	hidden := stagedReply{changed: 1}
	own := stagedRow(stagedRecord(driver.StateCompleted, 1, stagedNow-1, stagedNow))
	runStagedCases(t, map[string]write{
		"a claim":                       {id: stmt.Claim, reply: stagedWrite, n: stagedNow},
		"a claim with a counter's ID":   {id: stmt.Claim, reply: stagedReply{insertID: 7, changed: 1}},
		"a job with a counter's ID":     {id: stmt.Schedule, reply: stagedReply{insertID: 7, changed: 1}},
		"a claim that found a row":      {id: stmt.Claim, reply: hidden, read: own},
		"a renewal":                     {id: stmt.Renew, reply: stagedReply{insertID: 7, changed: 1}, n: 7},
		"a hidden renewal":              {id: stmt.Renew, reply: hidden, n: time.Minute.Microseconds()},
		"a renewal of a lost lease":     {id: stmt.Renew},
		"a hidden release":              {id: stmt.Release, reply: hidden, n: unknownTime},
		"a hidden postponement":         {id: stmt.Postpone, reply: hidden, n: unknownTime},
		"a hidden rewrite":              {id: stmt.Rewrite, reply: hidden, n: unknownTime},
		"a hidden completion":           {id: stmt.Complete, reply: hidden, read: own, n: stagedNow - 1},
		"a hidden takeover":             {id: stmt.ClaimExisting, reply: hidden, read: stagedRow(stagedOwnClaim), n: stagedNow - 5},
		"a takeover that was overtaken": {id: stmt.ClaimExisting, reply: hidden, read: stagedRow(stagedOtherOutcome)},
		"a takeover that was purged":    {id: stmt.ClaimExisting, reply: hidden},
		"a failed read":                 {id: stmt.Complete, reply: hidden, read: stagedFailure, want: []error{errStagedRequest}},
		"a failed write":                {id: stmt.Complete, reply: stagedFailure, want: []error{errStagedRequest}},
		"no insert ID":                  {id: stmt.Renew, reply: stagedReply{insertIDErr: errStagedRequest}, want: []error{errStagedRequest}},
		"no row count":                  {id: stmt.Renew, reply: stagedReply{changed: 1, changedErr: errStagedRequest}, want: []error{errStagedRequest}},
	}, func(t *testing.T, c write) {
		t.Helper()
		s := newStagedStore(t, MySQL, staging{stagedStatementNames[c.id]: {c.reply}, "read": {c.read}})
		p := stagedClaim("order")
		n, done, err := s.db.poolExecutor().writeRecord(t.Context(), c.id, row.ClaimArgs(&p, time.Microsecond))
		wantExactly(t, err, c.want...)
		if n != c.n || done != (c.n != 0) {
			t.Errorf("got %d and %t, want %d", n, done, c.n)
		}
	})
}

func TestStalledReadTrustsAnExpiryOnlyIfItPrecedesTheSecondSnapshot(t *testing.T) {
	t.Parallel()
	type reread struct {
		record  []sqldriver.Value
		wantNow int64 // 0 if there's no record
	}
	const later = stagedNow + 100
	runStagedCases(t, map[string]reread{
		"the lease had ended":          {stagedRecord(driver.StateClaimed, 1, stagedNow-10, later), later},
		"the lease was renewed":        {stagedRecord(driver.StateClaimed, 1, later+10, later), later},
		"the renewed lease just ended": {stagedRecord(driver.StateClaimed, 1, later-10, later), stagedNow},
		"the record is gone":           {},
	}, func(t *testing.T, c reread) {
		t.Helper()
		stalled := stagedAfter(time.Second, stagedRow(stagedRecord(driver.StateClaimed, 1, stagedNow-10, stagedNow)))
		s := newStagedStore(t, PostgreSQL, staging{"read": {stalled, {row: c.record}}})
		r, err := s.db.poolExecutor().readRecord(t.Context(), row.KeyArgs(stagedClaim("order").Key))
		wantExactly(t, err)
		if (r == nil) != (c.wantNow == 0) || r != nil && r.Now != c.wantNow {
			t.Errorf("got %+v, want a record as of %d", r, c.wantNow)
		}
	})
}

func TestRowThatCannotBeScannedIsNoRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"read": {stagedRow(stagedValues("too few columns"))}})
		if r, err := s.db.poolExecutor().readRecord(t.Context(), row.KeyArgs(stagedClaim("order").Key)); r != nil || err == nil {
			t.Errorf("got %+v and %v, want only an error", r, err)
		}
	})
}

func TestStatementIsResentIfItsConnectionWasBadBeforeItWasSent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"read": {{err: sqldriver.ErrBadConn}, stagedRow(stagedOtherOutcome)}})
		if r, err := s.db.poolExecutor().readRecord(t.Context(), row.KeyArgs(stagedClaim("order").Key)); r == nil || err != nil {
			t.Errorf("got %+v and %v, want the record", r, err)
		}
	})
}

func TestStatusOfALockedKeyComesWithoutARecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStagedStore(t, PostgreSQL, staging{"read in tx": {stagedRow(stagedValues(int64(stmt.LockedElsewhere)), stagedNoRecord)}})
		status, r, err := s.db.poolExecutor().readStatusAndRecord(t.Context(), stmt.ReadInTx, row.KeyArgs(stagedClaim("order").Key))
		if status != stmt.LockedElsewhere || r != nil || err != nil {
			t.Errorf("got %d, %+v, and %v, want only the status", status, r, err)
		}
	})
}
