package tests_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
)

// Each row's owner is this prefix and its key, because not every statement returns the key.
const ownerPrefix = "owner of "

// Every condition of a search has a row here that fails only that condition. The searches by time
// start at 2000.
func TestSearchFindsOnlyTheRowsThatMeetAllItsConditions(t *testing.T) {
	t.Parallel()
	onDialectTables(t, func(t *testing.T, d *dialectTable) {
		t.Helper()
		d.insertRowsToSearch()
		d.checkSearchesByKey()
		d.checkLists()
		d.checkSearchesByTime()
		d.checkNumbers()
		d.checkPurge()
		d.checkBatchedSearches()
		switch d.dialect.Name {
		case "mysql":
			d.checkReplayOnReadOnlyServer()
			d.checkSearchForTransaction()
		case "postgres":
			d.checkSearchForRecordOfMark()
			d.checkReadOfLockedKey()
			d.exec("DROP INDEX " + d.name + "_due") // another half of stmt.Unfinished takes over
			d.checkSearchesByTime()
			d.checkClaimOfJustDeletedKey()
		}
	})
}

func (d *dialectTable) insertRowsToSearch() {
	d.t.Helper()
	const (
		claimed, completed, released = driver.StateClaimed, driver.StateCompleted, driver.StateReleased

		link, eraseTask int64 = 4e18, 5e18
	)
	tomorrow := d.inDays(1)
	records := []struct {
		scope, id string
		state     driver.State
		purgeAt   int64
	}{
		{"a", "2", claimed, -2500},
		{"a", "5", completed, tomorrow},
		{"b", "0", claimed, -3500},
		{"b", "1", completed, 1000},
		{"b", "2", claimed, -3000},
		{"b", "3", released, -1000},
		{"b", "4", claimed, -tomorrow},
		{"b", "5", completed, 3000},
		{"b", "6", completed, tomorrow},
		{"c", "1", claimed, -4000},
		{"erase", "1", completed, eraseTask + 1000},
		{"erase", "2", completed, eraseTask + 3002},
		{"erase", "3", completed, eraseTask + tomorrow},
		{"link", "1", completed, link + 1000},
		{"link", "2", completed, link + 3001},
		{"link", "3", completed, link + tomorrow},
	}

	rows := make([]columnValues, len(records))
	for i, r := range records {
		rows[i] = d.heldRow().at(r.scope, r.id).with(columnValues{
			"state": int(r.state), "purge_at": r.purgeAt, "owner": ownerPrefix + r.scope + "/" + r.id,
		})
	}
	d.replaceRows(rows...)
}

// wantFound checks which records a statement returns for b/id, if the dialect has the statement.
func (d *dialectTable) wantFound(name string, statement stmt.ID, id string, args argumentValues, want ...string) {
	d.t.Helper()
	st, ok := d.statement(statement)
	if !ok {
		return
	}
	var got []string
	for _, values := range d.query(st.SQL, st.Bind(d.args("b", id, args))...) {
		found := "no record"
		for _, value := range values {
			if k, ok := strings.CutPrefix(fmt.Sprint(value), ownerPrefix); ok {
				found = k
			}
		}
		got = append(got, found)
	}
	if !slices.Equal(got, want) {
		d.t.Errorf("%s returned %q, want %q", name, got, want)
	}
}

func (d *dialectTable) checkSearchesByKey() {
	d.t.Helper()
	reads := map[string]stmt.ID{
		"Read": stmt.Read, "Replay": stmt.Replay, "ReadInTx": stmt.ReadInTx, "ReadUnlessWritten": stmt.ReadUnlessWritten, "Locate": stmt.Locate,
	}
	if d.dialect.ClaimReturnsRecord {
		reads["Claim"] = stmt.Claim
	}
	if d.dialect.TxClaimReturnsRecord {
		reads["ClaimInTx"] = stmt.ClaimInTx
	}
	for name, id := range reads {
		d.wantFound(name, id, "2", nil, "b/2")
	}

	before := argumentValues{param.Before: []byte("3")}
	d.wantFound("Links", stmt.Links, "1", before, "b/2")
	d.wantFound("LockLinks", stmt.LockLinks, "1", before, "b/2")
}

func (d *dialectTable) checkLists() {
	d.t.Helper()
	three := argumentValues{param.Limit: int64(3)}
	d.wantFound("List", stmt.List, "4", three, "b/5", "b/6", "c/1")
	d.checkFilteredLists()
}

func (d *dialectTable) checkFilteredLists() {
	d.t.Helper()
	filter := func(limit int64, skipped driver.State, wanted string) argumentValues {
		return argumentValues{
			param.Limit: limit, param.SkippedState: int64(skipped), param.Wanted: []byte(wanted),
			param.Window: int64(7), param.EndScope: []byte("erase"), param.EndID: []byte("1"),
		}
	}
	const completed, released = driver.StateCompleted, driver.StateReleased

	d.wantFound("ListOpen", stmt.ListOpen, "2", filter(3, completed, ""), "b/3", "b/4", "c/1")
	d.wantFound("ScanUncompleted", stmt.ScanUncompleted, "2", filter(2, completed, ""), "b/3", "b/4")
	d.wantFound("ScanUncompleted without released records", stmt.ScanUncompleted, "2", filter(9, released, ""), "b/4", "c/1")
	d.wantFound("ListUncompleted", stmt.ListUncompleted, "4", filter(3, completed, ""), "c/1")
	d.wantFound("ListUncompleted without released records", stmt.ListUncompleted, "2", filter(5, released, ""), "b/4", "c/1")
	for name, id := range map[string]stmt.ID{"ScanByID": stmt.ScanByID, "ScanByIDPart": stmt.ScanByIDPart} {
		d.wantFound(name, id, "1", filter(2, completed, "1"), "c/1", "erase/1")
	}
	for name, id := range map[string]stmt.ID{"ListByID": stmt.ListByID, "ListByIDPart": stmt.ListByIDPart} {
		d.wantFound(name+" up to the limit", id, "1", filter(1, completed, "1"), "c/1")
		d.wantFound(name, id, "1", filter(9, completed, "1"), "c/1", "erase/1")
	}
	if d.dialect.Templates[stmt.WindowEnd] == "" {
		d.wantFound("ListUncompleted up to a completed record", stmt.ListUncompleted, "3", filter(3, completed, ""), "b/4", "b/6")
		d.wantFound("ListOpen without released records", stmt.ListOpen, "2", filter(3, released, ""), "b/4", "c/1")
		d.wantFound("ListOpen up to a released record", stmt.ListOpen, "2", filter(1, released, ""), "b/3")
		d.wantFound("ListByID up to another ID", stmt.ListByID, "1", filter(9, completed, "5"), "b/5", "erase/1")
	}
}

// dueSince makes the searches by time skip the rows that were due earlier.
func dueSince(us int64) argumentValues {
	return argumentValues{param.Until: -us, param.PurgeFrom: us, param.ReviewFrom: us, param.EraseFrom: us}
}

func (d *dialectTable) checkSearchesByTime() {
	d.t.Helper()
	d.wantFound("Unfinished", stmt.Unfinished, "", dueSince(2000), "b/2", "b/0")
	d.wantFound("UnfinishedByIndex", stmt.UnfinishedByIndex, "", dueSince(2000), "b/2", "b/0")
	d.wantFound("DueLinks", stmt.DueLinks, "", dueSince(2000), "link/2")
	d.wantFound("DueEraseTasks", stmt.DueEraseTasks, "", dueSince(2000), "erase/2")
}

func (d *dialectTable) checkNumbers() {
	d.t.Helper()
	for name, c := range map[string]struct {
		statement stmt.ID
		id        string
		since     int64
		from, to  int // the columns that don't depend on the clock
		want      string
	}{
		"Count":                    {statement: stmt.Count, to: 1, want: "[[4]]"},
		"HasOpenIndex":             {statement: stmt.HasOpenIndex, to: 1, want: "[[0]]"},
		"DueAt":                    {statement: stmt.DueAt, id: "2", to: 1, want: "[[3000]]"},
		"DueAt of a finished key":  {statement: stmt.DueAt, id: "1", to: 1, want: "[]"},
		"EarliestDue":              {statement: stmt.EarliestDue, since: 2000, from: 1, to: 4, want: "[[3000 3001 3002]]"},
		"EarliestDue with nothing": {statement: stmt.EarliestDue, since: 5000, from: 1, to: 4, want: "[[<nil> <nil> <nil>]]"},
	} {
		st, ok := d.statement(c.statement)
		if !ok {
			continue
		}
		got := d.query(st.SQL, st.Bind(d.args("b", c.id, dueSince(c.since)))...)
		for i := range got {
			got[i] = got[i][c.from:c.to]
		}
		if fmt.Sprint(got) != c.want {
			d.t.Errorf("%s returned %v, want %s", name, got, c.want)
		}
	}
}

func (d *dialectTable) checkPurge() {
	d.t.Helper()
	want := d.rowsByKey()
	delete(want, "b/5")

	args := dueSince(2000)
	for _, limit := range []int64{1, 100} { // with 1, no row that has to stay may use up the limit
		args[param.Limit] = limit
		st, _ := d.statement(stmt.Purge)
		d.exec(st.SQL, st.Bind(d.args("", "", args))...)
		if got, want := slices.Sorted(maps.Keys(d.rowsByKey())), slices.Sorted(maps.Keys(want)); !slices.Equal(got, want) {
			d.t.Errorf("a purge of up to %d rows left %q, want %q", limit, got, want)
		}
	}
}

func (d *dialectTable) checkBatchedSearches() {
	d.t.Helper()
	batches := d.batches()
	if batches.Reads == nil {
		return
	}
	d.exec(d.tx.Rebind("UPDATE "+d.name+" SET outcome = ? WHERE owner = ?"), make([]byte, dialect.MaxBatchedReplay+1), []byte(ownerPrefix+"b/6"))

	// The claims come last, because they create c/2.
	for i, send := range []dialect.Batch{batches.Reads, batches.Claims} {
		existing, large, missing := d.member("b", "2", nil), d.member("b", "6", nil), d.member("c", "2", nil)
		testenv.Must(d.t, send(d.t.Context(), sqlconn.StandardTx{Tx: d.tx}, []*dialect.BatchRequest{existing, large, missing}))

		if existing.Existing == nil || string(existing.Existing.Owner) != ownerPrefix+"b/2" {
			d.t.Errorf("batch %d found %+v for b/2, want its own record", i, existing.Existing)
		}
		if large.Absent || large.WrittenAt != 0 {
			d.t.Errorf("batch %d treated a key with a large outcome as new", i)
		}
		if isNew := missing.Absent || missing.WrittenAt != 0; !isNew || missing.Existing != nil {
			d.t.Errorf("batch %d didn't treat c/2 as new, and found %+v", i, missing.Existing)
		}
	}
}

// stmt.InsertMark counts a second row if the mark's record is missing.
func (d *dialectTable) checkSearchForRecordOfMark() {
	d.t.Helper()
	st, _ := d.statement(stmt.InsertMark)
	for name, c := range map[string]struct {
		scope, id        string
		generation, want int64
	}{
		"the record":         {"c", "1", 7, 1},
		"another scope":      {"d", "1", 7, 2},
		"another ID":         {"c", "9", 7, 2},
		"another generation": {"c", "1", 8, 2},
	} {
		a := d.args("mark", name, argumentValues{param.RecordScope: []byte(c.scope), param.RecordID: []byte(c.id), param.RecordGeneration: c.generation})
		if got := d.exec(st.SQL, st.Bind(a)...); got != c.want {
			d.t.Errorf("the mark for %s counted %d rows, want %d", name, got, c.want)
		}
	}
}

// While another transaction holds a key's lock, the key's record may be outdated.
func (d *dialectTable) checkReadOfLockedKey() {
	d.t.Helper()
	other := d.begin()
	defer func() { _ = other.Rollback() }()
	st, _ := d.statement(stmt.ReadInTx)
	_, err := other.ExecContext(d.t.Context(), st.SQL, st.Bind(d.args("b", "3", nil))...)
	testenv.Must(d.t, err)

	d.wantFound("ReadInTx of a locked key", stmt.ReadInTx, "3", nil, "no record")
}

// Other tests share the server, so this one replaces each global variable instead of setting it.
func (d *dialectTable) checkReplayOnReadOnlyServer() {
	d.t.Helper()
	st, _ := d.statement(stmt.Replay)
	for _, variable := range []string{"@@global.read_only", "@@global.innodb_read_only"} {
		if got := d.query(strings.ReplaceAll(st.SQL, variable, "1"), st.Bind(d.args("b", "2", nil))...); len(got) > 0 {
			d.t.Errorf("Replay returned a record although %s was on", variable)
		}
	}
}

// To end an orphaned transaction, the store looks for the lock that its claim took.
func (d *dialectTable) checkSearchForTransaction() {
	d.t.Helper()
	st, _ := d.statement(stmt.ClaimInTx)
	id := rand.Int64() // all tests share the server's locks
	d.exec(st.SQL, st.Bind(d.args("new", "1", argumentValues{param.TxLockID: id}))...)

	var held bool
	testenv.Must(d.t, d.tx.GetContext(d.t.Context(), &held, "SELECT RELEASE_LOCK(?) <=> 1", fmt.Sprint("idem:", id)))
	if !held {
		d.t.Error("ClaimInTx didn't take the lock that identifies its transaction")
	}
}

// A claim's snapshot can still contain a record that a purge just deleted. If the claim creates a
// new record, it must not return the old one too.
func (d *dialectTable) checkClaimOfJustDeletedKey() {
	d.t.Helper()
	testenv.Must(d.t, d.tx.Commit())
	d.tx = d.begin()
	d.exec("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	d.wantFound("Read before the deletion", stmt.Read, "1", nil, "b/1")
	_, err := d.db.ExecContext(d.t.Context(), "DELETE FROM "+d.name)
	testenv.Must(d.t, err)

	d.wantFound("Claim of a deleted key", stmt.Claim, "1", nil, "no record")
	d.wantFound("ClaimInTx of a deleted key", stmt.ClaimInTx, "2", nil, "no record")
}
