package tests_test

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/sqlite"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/stmt"
	"github.com/idem-go/idem/drivers/sql/internal/row"
	"github.com/idem-go/idem/drivers/sql/internal/row/param"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	microsPerDay = int64(24 * time.Hour / time.Microsecond)

	holderToken  = "the holder's run"
	anotherToken = "some other run's"
)

// dialectTable lets a test insert any rows, and send a dialect's statements without a store. It
// uses a transaction, so that the database doesn't flush each write.
type dialectTable struct {
	t       *testing.T
	dialect *dialect.Dialect
	name    string
	db      *sqlx.DB
	tx      *sqlx.Tx
	began   time.Time
	now     int64 // the database's time when the test began, in µs
}

// onDialectTables runs a test with an empty table on SQLite, PostgreSQL, and MySQL.
func onDialectTables(t *testing.T, test func(*testing.T, *dialectTable)) {
	t.Helper()
	for _, d := range []*dialect.Dialect{&sqlite.Dialect, &postgres.Dialect, &mysql.Dialect} {
		t.Run(d.Name, func(t *testing.T) {
			t.Parallel()
			var b *testStore
			if s, ok := servers[d.Name]; ok {
				b = s.open(t)
			} else {
				b = setup(t)
			}

			table := &dialectTable{t: t, dialect: d, name: cmp.Or(b.table, idemsql.DefaultTable), db: b.db, began: time.Now()}
			table.tx = table.begin()
			testenv.Must(t, table.tx.GetContext(t.Context(), &table.now, "SELECT "+d.Now))
			test(t, table)
		})
	}
}

// begin starts a transaction, which is rolled back when the test ends at the latest.
func (d *dialectTable) begin() *sqlx.Tx {
	d.t.Helper()
	tx, err := d.db.Beginx()
	testenv.Must(d.t, err)
	d.t.Cleanup(func() { _ = tx.Rollback() })
	return tx
}

// columnValues is a row, or a part of one. Strings stand for binary values.
type columnValues map[string]any

func (c columnValues) with(changes columnValues) columnValues {
	changed := maps.Clone(c)
	maps.Copy(changed, changes)
	return changed
}

func (c columnValues) at(scope, id string) columnValues {
	return c.with(columnValues{"scope": scope, "id": id})
}

func (d *dialectTable) inDays(n int64) int64 { return d.now + n*microsPerDay }

// heldRow returns a claimed record without a key. Its fence is ahead of the clock.
func (d *dialectTable) heldRow() columnValues {
	return columnValues{
		"format": 2, "state": int(driver.StateClaimed), "guarantee": 1, "on_lapse": 1, "took_over": false, "attempt": 3,
		"token": holderToken, "fence": d.inDays(9), "generation": 7, "fingerprint": "old fingerprint", "owner": "old owner",
		"claimed_at": 5, "lease_end": d.inDays(1), "ended_at": nil, "outcome": nil,
		"retention": 2 * microsPerDay, "tombstone": 3 * microsPerDay, "purge_at": d.inDays(2),
	}
}

// argumentValues is a part of a statement's arguments.
type argumentValues map[param.Param]any

// args returns arguments that meet every write's conditions for heldRow, and whose values to be
// written differ from the ones in that row.
func (d *dialectTable) args(scope, id string, changes argumentValues) *row.Args {
	a := &row.Args{
		param.Scope: []byte(scope), param.ID: []byte(id), param.Token: []byte(holderToken),
		param.Format: int64(3), param.Guarantee: int64(2), param.OnLapse: int64(2), param.To: int64(driver.StateCompleted),
		param.Fingerprint: []byte("new fingerprint"), param.Owner: []byte("new owner"), param.Outcome: []byte("new outcome"),
		param.Lease: 4 * microsPerDay, param.Retention: 5 * microsPerDay, param.Tombstone: 6 * microsPerDay,
		param.Sign: int64(1), param.Keep: 16 * microsPerDay,
		param.TookOver: int64(1), param.NewGeneration: int64(0), param.Uncounted: int64(1), param.Raise: int64(1),
		param.Fence: d.inDays(9), param.State: int64(driver.StateClaimed), param.Base: d.inDays(1),
		param.From: int64(0), param.Until: int64(row.Forever),
		param.Limit: int64(100), param.MaxOutcome: int64(100), param.Writes: int64(0),
		param.Lock: d.lockOf(scope, id),
		param.Link: &row.Args{
			param.Scope: []byte("links"), param.ID: []byte(scope + id), param.Outcome: []byte("a step"), param.Keep: microsPerDay,
		},
	}
	for p, value := range changes {
		a[p] = value
	}
	return a
}

func (d *dialectTable) lockOf(scope, id string) any {
	if !d.dialect.LockEndsWithTx {
		return nil
	}
	return d.dialect.LockOf(d.name, driver.Key{Scope: scope, ID: id})
}

// replaceRows empties the table and inserts rows, which must all have the same columns.
func (d *dialectTable) replaceRows(rows ...columnValues) {
	d.t.Helper()
	names := slices.Sorted(maps.Keys(rows[0]))
	values := make([]any, 0, len(rows)*len(names))
	for _, r := range rows {
		for _, name := range names {
			value := r[name]
			if text, ok := value.(string); ok {
				value = []byte(text)
			}
			values = append(values, value)
		}
	}
	tuples := slices.Repeat([]string{"(?" + strings.Repeat(", ?", len(names)-1) + ")"}, len(rows))

	d.exec("DELETE FROM " + d.name)
	d.exec(d.tx.Rebind("INSERT INTO "+d.name+" ("+strings.Join(names, ", ")+") VALUES "+strings.Join(tuples, ", ")), values...)
}

// rowsByKey returns all rows, indexed by scope/id.
func (d *dialectTable) rowsByKey() map[string]columnValues {
	d.t.Helper()
	names := slices.Concat([]string{"scope", "id"}, slices.Sorted(maps.Keys(d.heldRow())))
	rows := map[string]columnValues{}
	for _, values := range d.query("SELECT " + strings.Join(names, ", ") + " FROM " + d.name) {
		r := columnValues{}
		for i, name := range names {
			r[name] = values[i]
		}
		if flag, ok := r["took_over"].(int64); ok {
			r["took_over"] = flag == 1
		}
		rows[values[0].(string)+"/"+values[1].(string)] = r
	}
	return rows
}

func (d *dialectTable) exec(text string, args ...any) (changedRows int64) {
	d.t.Helper()
	res, err := d.tx.ExecContext(d.t.Context(), text, args...)
	testenv.Must(d.t, err)
	changedRows, err = res.RowsAffected()
	testenv.Must(d.t, err)
	return changedRows
}

// query returns each row's values, with binary ones as strings.
func (d *dialectTable) query(text string, args ...any) (all [][]any) {
	d.t.Helper()
	st, err := d.tx.PreparexContext(d.t.Context(), text) // or older MySQL clients return numbers as text
	testenv.Must(d.t, err)
	defer st.Close()
	rows, err := st.QueryxContext(d.t.Context(), args...)
	testenv.Must(d.t, err)
	defer rows.Close()

	for rows.Next() {
		values, err := rows.SliceScan()
		testenv.Must(d.t, err)
		for i, value := range values {
			if binary, ok := value.([]byte); ok {
				values[i] = string(binary)
			}
		}
		all = append(all, values)
	}
	testenv.Must(d.t, rows.Err())
	return all
}

// statement returns false if the dialect doesn't have the statement.
func (d *dialectTable) statement(id stmt.ID) (dialect.Statement, bool) {
	st := d.dialect.Statement(id, d.name)
	st.SQL = strings.ReplaceAll(st.SQL, "{unqualified}", d.name)
	return st, st.SQL != ""
}

func (d *dialectTable) batches() dialect.Batches {
	if d.dialect.Batches == nil {
		return dialect.Batches{}
	}
	return d.dialect.Batches(d.dialect, d.name)
}

func (d *dialectTable) member(scope, id string, changes argumentValues) *dialect.BatchRequest {
	return &dialect.BatchRequest{Key: driver.Key{Scope: scope, ID: id}, Args: d.args(scope, id, changes)}
}
