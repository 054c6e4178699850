package mysql

import (
	sqldriver "database/sql/driver"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func processList(processes ...process) scriptdb.Reply {
	reply := scriptdb.Reply{Columns: []string{"Id", "User", "Host", "Command", "Time", "Info"}}
	for _, p := range processes {
		reply.Rows = append(reply.Rows, []sqldriver.Value{p.id, p.user, "localhost", p.command, int64(p.age.Seconds()), p.text})
	}
	return reply
}

func borrow(t *testing.T, db *scriptdb.DB) *sqlconn.Conn {
	t.Helper()
	c, err := sqlconn.NewPool(sqlconn.Config{DB: sqlx.NewDb(db.DB, "")}).Borrow(t.Context())
	testenv.Must(t, err)
	t.Cleanup(c.Release)
	return c
}

var asker = process{user: "app", command: "Query", text: showProcessListSQL}

func TestProcessesAreDescribedAsSessions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		process process
		want    sqlconn.Session
	}{
		"idem's table":       {process{user: "app", command: "Execute", text: "UPDATE records"}, sqlconn.Session{SameUser: true, MayBeOurs: true, SafeToCancel: true}},
		"another table":      {process{user: "app", command: "Query", text: "UPDATE orders"}, sqlconn.Session{SameUser: true, SafeToCancel: true}},
		"a commit":           {process{user: "other", command: "Query", text: "COMMIT"}, sqlconn.Session{MayBeOurs: true}},
		"a hidden statement": {process{user: "other", command: "Prepare"}, sqlconn.Session{MayBeOurs: true, SafeToCancel: true}},
		"a background job":   {process{user: "other", command: "Daemon"}, sqlconn.Session{SafeToCancel: true}},
	} {
		c.process.age = 3 * time.Second
		c.want.Age = 3 * time.Second
		c.want.TransactionAge = 4 * time.Second
		db := scriptdb.Open(t, scriptdb.Script{showProcessListSQL: processList(asker, process{user: "app", command: "Sleep"}, c.process)})
		got, _, err := sessionMonitor{}.Sessions(t.Context(), borrow(t, db), "records")
		if err != nil || !reflect.DeepEqual(got, []sqlconn.Session{c.want}) {
			t.Errorf("%s: got %+v and %v, want only %+v", name, got, err, c.want)
		}
	}
}

// An incomplete list would make a connection look dead although its statement is running.
func TestIncompleteProcessListFailsTheCheck(t *testing.T) {
	t.Parallel()
	interrupted := processList(asker)
	interrupted.RowsErr = errRejected
	for name, c := range map[string]struct {
		reply scriptdb.Reply
		want  error
	}{
		"rejected":     {scriptdb.Reply{Err: errRejected}, errRejected},
		"interrupted":  {interrupted, errRejected},
		"from a proxy": {processList(process{command: "Query"}), errProcessListFromProxy},
	} {
		db := scriptdb.Open(t, scriptdb.Script{showProcessListSQL: c.reply})
		if _, _, err := (sessionMonitor{}).Sessions(t.Context(), borrow(t, db), "records"); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestUnreadableProcessFailsTheCheck(t *testing.T) {
	t.Parallel()
	reply := processList(asker, process{command: "Query"})
	reply.Rows[1][0] = struct{}{}
	db := scriptdb.Open(t, scriptdb.Script{showProcessListSQL: reply})
	if got, _, err := (sessionMonitor{}).Sessions(t.Context(), borrow(t, db), "records"); err == nil {
		t.Errorf("got %+v, want an error", got)
	}
}

func TestOnlyTheIdleHolderOfALockIsKilled(t *testing.T) {
	t.Parallel()
	idle, bystander := process{id: "17", command: "Sleep"}, process{id: "18", command: "Sleep"}
	rejected := scriptdb.Reply{Err: errRejected}
	for name, c := range map[string]struct {
		holder, processes scriptdb.Reply
		found, wantsKill  bool
		err               error
	}{
		"an idle holder":   {scriptdb.Row(17), processList(idle, bystander), true, true, nil},
		"a busy holder":    {scriptdb.Row(17), processList(process{id: "17", command: "Query"}, bystander), true, false, nil},
		"no holder":        {scriptdb.Row(nil), rejected, false, false, nil},
		"a failed search":  {rejected, processList(idle), false, false, errRejected},
		"a broken reply":   {scriptdb.Row(17).FailingOnClose(errRejected), processList(idle), false, false, errRejected},
		"hidden processes": {scriptdb.Row(17), rejected, false, false, errRejected},
	} {
		db := scriptdb.Open(t, scriptdb.Script{"IS_USED_LOCK('idem:42')": c.holder, showProcessListSQL: c.processes, "KILL CONNECTION 17": {}})
		found, err := sessionMonitor{}.KillIdleSession(t.Context(), borrow(t, db), 42)
		if killed := db.Received("KILL"); found != c.found || killed != c.wantsKill || !errors.Is(err, c.err) {
			t.Errorf("%s: got found=%t, killed=%t, and %v; want %t, %t, and %v", name, found, killed, err, c.found, c.wantsKill, c.err)
		}
	}
}
