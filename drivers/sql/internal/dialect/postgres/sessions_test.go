package postgres

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func borrow(t *testing.T, db *scriptdb.DB) *sqlconn.Conn {
	t.Helper()
	c, err := sqlconn.NewPool(sqlconn.Config{DB: sqlx.NewDb(db.DB, "")}).Borrow(t.Context())
	testenv.Must(t, err)
	t.Cleanup(c.Release)
	return c
}

func TestSessionsAreListedOnlyOnAPrimary(t *testing.T) {
	t.Parallel()
	want := []sqlconn.Session{{
		SameUser: true, TxLockIDs: []int64{7, -8}, HiddenTxID: "1/1", Age: time.Second, TransactionAge: 2 * time.Second,
		MayBeOurs: true, WaitsForStandby: true,
	}}
	for _, role := range []string{"primary", "alone", "standby"} {
		db := scriptdb.Open(t, scriptdb.Script{"pg_stat_activity": scriptdb.Row(role, true, false, "7 x -8", "1/1", 1000, 2000, true, false, true)})
		got, lacksStandby, err := sessionMonitor{}.Sessions(t.Context(), borrow(t, db), "records")
		switch {
		case role == "standby":
			if !errors.Is(err, errStandby) {
				t.Errorf("on a standby, got %v, want %v", err, errStandby)
			}
		case err != nil || lacksStandby != (role == "alone") || !reflect.DeepEqual(got, want):
			t.Errorf("%s: got %+v, lacking a standby: %t, and %v; want %+v", role, got, lacksStandby, err, want)
		}
	}
}

// With a schema, to_regclass fails unless the login itself may use that schema. Without one, only
// to_regclass follows the search path.
func TestSessionCheckFindsTheTableWithOrWithoutASchema(t *testing.T) {
	t.Parallel()
	for table, lookup := range map[string]string{"records": "to_regclass('records')", `"billing".records`: `to_regnamespace('"billing"')`} {
		db := scriptdb.Open(t, scriptdb.Script{lookup: {}})
		if _, _, err := (sessionMonitor{}).Sessions(t.Context(), borrow(t, db), table); err != nil {
			t.Errorf("%s: got %v, want a query with %s", table, err, lookup)
		}
	}
}

func TestUnreadableSessionFailsTheCheck(t *testing.T) {
	t.Parallel()
	db := scriptdb.Open(t, scriptdb.Script{"pg_stat_activity": scriptdb.Row("primary")})
	if got, _, err := (sessionMonitor{}).Sessions(t.Context(), borrow(t, db), "records"); err == nil {
		t.Errorf("got %+v, want an error", got)
	}
}

func TestOnlyTheHolderOfALockIsKilled(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		holder, kill     scriptdb.Reply
		found, wantsKill bool
		err              error
	}{
		"a holder":         {holder: scriptdb.Row(17), found: true, wantsKill: true},
		"no holder":        {},
		"a failed search":  {holder: scriptdb.Reply{Rows: scriptdb.Row(17).Rows, RowsErr: errRejected}, err: errRejected},
		"a forbidden kill": {holder: scriptdb.Row(17), kill: scriptdb.Reply{Err: errRejected}, wantsKill: true, err: errRejected},
	} {
		db := scriptdb.Open(t, scriptdb.Script{"SELECT pid": c.holder, "pg_terminate_backend(17)": c.kill})
		found, err := sessionMonitor{}.KillIdleSession(t.Context(), borrow(t, db), 42)
		if killed := db.Received("pg_terminate_backend"); found != c.found || killed != c.wantsKill || !errors.Is(err, c.err) {
			t.Errorf("%s: got found=%t, killed=%t, and %v; want %t, %t, and %v", name, found, killed, err, c.found, c.wantsKill, c.err)
		}
	}
}
