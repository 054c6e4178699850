package mysql

import (
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

// These are plausible times in µs, which an AUTO_INCREMENT value is not.
const (
	earlier   = int64(1_700_000_000_000_000)
	batchTime = earlier + 1
)

var ownToken, otherToken = driver.Token{1}, driver.Token{2}

// execResult is the server's reply to a write.
type execResult struct {
	insertID, changed       int64
	insertIDErr, changedErr error
}

func (r execResult) LastInsertId() (int64, error) { return r.insertID, r.insertIDErr }
func (r execResult) RowsAffected() (int64, error) { return r.changed, r.changedErr }

func wrote(insertID, changed int64) scriptdb.Reply {
	return scriptdb.Reply{Result: execResult{insertID: insertID, changed: changed}}
}

// recordRow returns two leading columns, followed by a record that was read at batchTime.
func recordRow(first, second sqldriver.Value, state driver.State, token driver.Token, claimedAt int64) []sqldriver.Value {
	numbers := fmt.Sprintf("1 %d 1 1 1 1 1 0 %d 0 0 0 0 %d", state, claimedAt, batchTime)
	return []sqldriver.Value{first, second, numbers, token[:], nil, nil, nil}
}

func newMembers(kind batch.Kind) (members []*dialect.BatchRequest) {
	for _, id := range []string{"a", "b"} {
		key := driver.Key{Scope: "pay", ID: id}
		members = append(members, &dialect.BatchRequest{Kind: kind, Key: key, Args: row.OwnerArgs(key, ownToken)})
	}
	return members
}

// memberResult is what a batch tells one of its members. The zero value means no result.
type memberResult struct {
	writtenAt int64
	existing  bool
}

var (
	written  = memberResult{writtenAt: batchTime}
	existing = memberResult{existing: true}
	noResult = memberResult{}
)

// batchCase is a batch with the keys "a" and "b". It fails if it sends a statement that's not in
// the script.
type batchCase struct {
	script scriptdb.Script
	want   []memberResult // nil if the batch fails
	err    error
}

func checkBatches(t *testing.T, send dialect.Batch, kind batch.Kind, cases map[string]batchCase) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.check(t, send, kind)
		})
	}
}

func (c batchCase) check(t *testing.T, send dialect.Batch, kind batch.Kind) {
	t.Helper()
	members := newMembers(kind)
	err := send(t.Context(), borrow(t, scriptdb.Open(t, c.script)).Statements(false), members)
	if !errors.Is(err, c.err) {
		t.Fatalf("got the error %v, want %v", err, c.err)
	}
	var got []memberResult
	for _, m := range members {
		got = append(got, memberResult{m.WrittenAt, m.Existing != nil})
	}
	if err == nil && !slices.Equal(got, c.want) {
		t.Errorf("got %+v, want %+v", got, c.want)
	}
}

func TestBatchOnMySQLGrantsOnlyTheClaimsThatItInserted(t *testing.T) {
	t.Parallel()
	const read, insert = "FOR SHARE", "INSERT"
	rejected := scriptdb.Reply{Err: errRejected}
	completed := func(place int) []sqldriver.Value {
		return recordRow(place, 0, driver.StateCompleted, ownToken, earlier)
	}
	claimed := func(place int, token driver.Token) []sqldriver.Value {
		return recordRow(place, 0, driver.StateClaimed, token, batchTime)
	}
	// With a trigger, the batch has to read its records again.
	withTrigger := func(secondRead scriptdb.Reply) scriptdb.Script {
		return scriptdb.Script{read: {Next: &secondRead}, insert: wrote(0, 2)}
	}

	checkBatches(t, Dialect.Batches(&Dialect, "records").Claims, batch.Claim, map[string]batchCase{
		"new keys":      {script: scriptdb.Script{read: {}, insert: wrote(batchTime, 2)}, want: []memberResult{written, written}},
		"existing keys": {script: scriptdb.Script{read: scriptdb.Rows(completed(1), completed(2))}, want: []memberResult{existing, existing}},
		"one of each": {
			script: scriptdb.Script{read: scriptdb.Rows(completed(1)), insert: wrote(batchTime, 1)}, want: []memberResult{existing, written},
		},

		"a failed read":   {script: scriptdb.Script{read: rejected}, err: errRejected},
		"a failed insert": {script: scriptdb.Script{read: {}, insert: rejected}, err: errRejected},
		"an unreadable insert ID": {
			script: scriptdb.Script{read: {}, insert: {Result: execResult{changed: 2, insertIDErr: errRejected}}}, err: errRejected,
		},

		"a trigger, and a takeover": {
			script: withTrigger(scriptdb.Rows(claimed(1, ownToken), claimed(2, otherToken))), want: []memberResult{written, existing},
		},
		"a trigger, and claims that ended": {script: withTrigger(scriptdb.Rows(completed(1))), want: []memberResult{existing, noResult}},
		"a trigger, and a failed read":     {script: withTrigger(rejected), err: driver.ErrUnknown},
	})
}

func TestBatchOnMariaDBGrantsOnlyTheClaimsThatItInserted(t *testing.T) {
	t.Parallel()
	returning := func(rows ...[]sqldriver.Value) scriptdb.Script {
		return scriptdb.Script{"RETURNING": scriptdb.Rows(rows...)}
	}
	claimed := func(id string, token driver.Token, at int64) []sqldriver.Value {
		return recordRow("pay", id, driver.StateClaimed, token, at)
	}

	checkBatches(t, MariaDB.Batches(&MariaDB, "records").Claims, batch.Claim, map[string]batchCase{
		"another claim at the same time": {
			script: returning(claimed("a", otherToken, batchTime), claimed("b", ownToken, batchTime)), want: []memberResult{existing, written},
		},
		"an earlier claim with the token": {script: returning(claimed("a", ownToken, earlier)), want: []memberResult{existing, noResult}},
		"another key's row":               {script: returning(claimed("aa", ownToken, batchTime)), want: []memberResult{noResult, noResult}},
		"a failure":                       {script: scriptdb.Script{"RETURNING": {Err: errRejected}}, err: errRejected},
	})
}

// Each of these identifies one statement of a batch that changes records.
const (
	updateStatement = "SET ended_at"
	renewStatement  = "SET lease_end"
	timesQuery      = "SELECT b.place"
	linksStatement  = "ON DUPLICATE KEY"
)

func TestBatchConfirmsOnlyTheOutcomesThatItStored(t *testing.T) {
	t.Parallel()
	rejected := scriptdb.Reply{Err: errRejected}
	endedAt := func(first, second int64) scriptdb.Reply {
		return scriptdb.Rows(recordRow(1, first, driver.StateCompleted, ownToken, 1), recordRow(2, second, driver.StateCompleted, ownToken, 1))
	}

	checkBatches(t, Dialect.Batches(&Dialect, "records").Completions, batch.Completion, map[string]batchCase{
		"all":  {script: scriptdb.Script{updateStatement: wrote(batchTime, 2)}, want: []memberResult{written, written}},
		"none": {script: scriptdb.Script{updateStatement: wrote(0, 0)}, want: []memberResult{noResult, noResult}},
		"one was stored earlier": {
			script: scriptdb.Script{updateStatement: wrote(batchTime, 1), timesQuery: endedAt(earlier, batchTime)}, want: []memberResult{noResult, written},
		},
		"all, with a trigger": {
			script: scriptdb.Script{updateStatement: wrote(0, 2), timesQuery: endedAt(batchTime, batchTime)}, want: []memberResult{written, written},
		},
		"an unreadable row count": {
			script: scriptdb.Script{updateStatement: {Result: execResult{insertID: batchTime, changed: 2, changedErr: errRejected}}}, err: errRejected,
		},
		"a failed update":        {script: scriptdb.Script{updateStatement: rejected}, err: errRejected},
		"a failed read after it": {script: scriptdb.Script{updateStatement: wrote(batchTime, 1), timesQuery: rejected}, err: driver.ErrUnknown},
	})
}

func TestBatchThatRenewedEveryLeaseReadsNoTimesDespiteATrigger(t *testing.T) {
	t.Parallel()
	checkBatches(t, Dialect.Batches(&Dialect, "records").Renewals, batch.Renewal, map[string]batchCase{
		"all":  {script: scriptdb.Script{renewStatement: wrote(0, 2)}, want: []memberResult{{writtenAt: 1}, {writtenAt: 1}}},
		"some": {script: scriptdb.Script{renewStatement: wrote(0, 1), timesQuery: {}}, want: []memberResult{noResult, noResult}},
	})
}

func TestBatchOnMySQLConfirmsOnlyTheStepsThatItStored(t *testing.T) {
	t.Parallel()
	stored := func(steps int64) scriptdb.Reply { return wrote(batchTime*stepCountBase+steps, 6) }
	endedAt := func(first, second int64) scriptdb.Reply {
		return scriptdb.Rows(recordRow(1, first, driver.StateCompleted, ownToken, 1), recordRow(2, second, driver.StateCompleted, ownToken, 1))
	}

	checkBatches(t, Dialect.Batches(&Dialect, "records").Steps, batch.Step, map[string]batchCase{
		"all":  {script: scriptdb.Script{linksStatement: stored(2)}, want: []memberResult{written, written}},
		"none": {script: scriptdb.Script{linksStatement: wrote(0, 0)}, want: []memberResult{noResult, noResult}},
		"one was stored earlier": {
			script: scriptdb.Script{linksStatement: stored(1), timesQuery: endedAt(earlier, batchTime)}, want: []memberResult{noResult, written},
		},
		"all, with AUTO_INCREMENT": {
			script: scriptdb.Script{linksStatement: wrote(2, 6), timesQuery: endedAt(batchTime, batchTime)}, want: []memberResult{written, written},
		},
		"one, with a trigger": {
			script: scriptdb.Script{linksStatement: wrote(0, 3), timesQuery: endedAt(earlier, batchTime)}, want: []memberResult{noResult, noResult},
		},
		"a failed read after it": {script: scriptdb.Script{linksStatement: stored(1), timesQuery: {Err: errRejected}}, err: driver.ErrUnknown},
	})
}

// A step without its link could never be purged.
func TestBatchOnMariaDBStoresStepsOnlyAfterTheirLinks(t *testing.T) {
	t.Parallel()
	checkBatches(t, MariaDB.Batches(&MariaDB, "records").Steps, batch.Step, map[string]batchCase{
		"linked": {
			script: scriptdb.Script{linksStatement: wrote(0, 2), updateStatement: wrote(batchTime, 2)}, want: []memberResult{written, written},
		},
		"not linked": {script: scriptdb.Script{linksStatement: {Err: errRejected}}, err: errRejected},
	})
}

// A caller that wrongly finds no record may pay again.
func TestBatchOfReadsReportsAKeyAsAbsentOnlyIfTheServerDoes(t *testing.T) {
	t.Parallel()
	noRecord := []sqldriver.Value{1, stmt.NoRecord, nil, nil, nil, nil, nil}
	db := scriptdb.Open(t, scriptdb.Script{"LEFT JOIN": scriptdb.Rows(noRecord)})
	members := newMembers(batch.Read)

	err := Dialect.Batches(&Dialect, "records").Reads(t.Context(), borrow(t, db).Statements(false), members)
	if err != nil || !members[0].Absent || members[1].Absent {
		t.Errorf("got %v, and absent=%t with a row and %t without one; want no error, true, and false", err, members[0].Absent, members[1].Absent)
	}
}

func TestBatchOfReadsReportsAMalformedRow(t *testing.T) {
	t.Parallel()
	db := scriptdb.Open(t, scriptdb.Script{"LEFT JOIN": scriptdb.Rows(recordRow(1, "no number", driver.StateCompleted, ownToken, earlier))})
	members := newMembers(batch.Read)

	err := Dialect.Batches(&Dialect, "records").Reads(t.Context(), borrow(t, db).Statements(false), members)
	if err == nil || members[0].HasResult() || members[0].Absent {
		t.Errorf("got %+v and %v, want only an error", members[0], err)
	}
}

func TestBatchOfJobsReadsTheirRecordsOnlyAfterInsertingThem(t *testing.T) {
	t.Parallel()
	const insert, read = "INSERT", "FOR "
	found := scriptdb.Rows(
		recordRow(1, batchTime, driver.StateReleased, ownToken, batchTime),
		recordRow(2, int64(stmt.RecordExists), driver.StateCompleted, otherToken, earlier),
	)
	checkBatches(t, MariaDB.Batches(&MariaDB, "records").Jobs, batch.Claim, map[string]batchCase{
		"one is new":       {script: scriptdb.Script{insert: wrote(0, 1), read: found}, want: []memberResult{written, existing}},
		"the insert fails": {script: scriptdb.Script{insert: {Err: errRejected}, read: found}, err: errRejected},
	})
}
