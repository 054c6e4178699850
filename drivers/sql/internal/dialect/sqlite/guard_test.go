package sqlite

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/drivers/sql/internal/sqlconn"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func TestGuardWithTriggersReportsEachFailedStatement(t *testing.T) {
	t.Parallel()
	script := scriptdb.Script{
		"pragma_table_list": scriptdb.Row("orders"), "CREATE TEMP TABLE": {}, "CREATE TEMP TRIGGER": {}, "DROP TRIGGER": {}, "DROP TABLE": {},
	}
	for failing, want := range map[string]struct {
		effective bool
		stopErr   error
	}{
		"no statement":        {true, nil},
		"pragma_table_list":   {false, nil},
		"CREATE TEMP TABLE":   {false, nil},
		"CREATE TEMP TRIGGER": {false, nil},
		"DROP TRIGGER":        {true, errRejected},
		"DROP TABLE":          {true, errRejected},
	} {
		db := scriptdb.Open(t, script.With(scriptdb.Script{failing: {Err: errRejected}}))
		conn := &sqlx.Conn{Conn: db.Borrow()}
		guard := new(commitGuard)
		testenv.Must(t, guard.Start(t.Context(), conn))
		if err := guard.Stop(t.Context(), conn); guard.IsEffective() != want.effective || !errors.Is(err, want.stopErr) {
			t.Errorf("if %s fails, got effective=%t and %v, want %+v", failing, guard.IsEffective(), err, want)
		}
	}
}

// intHookConn has the commit hook of mattn/go-sqlite3.
type intHookConn struct{}

func (intHookConn) RegisterCommitHook(func() int) {}

type int32HookConn struct{}

func (int32HookConn) RegisterCommitHook(func() int32) {}

type boolHookConn struct{}

func (boolHookConn) RegisterCommitHook(func() bool) {}

type hooklessConn struct{}

func (hooklessConn) RegisterCommitHook() {}

func TestOnlyACommitHookOfAKnownTypeIsUsed(t *testing.T) {
	t.Parallel()
	for conn, want := range map[any]bool{intHookConn{}: true, int32HookConn{}: true, boolHookConn{}: false, hooklessConn{}: false} {
		if _, got := findRegisterCommitHook(conn); got != want {
			t.Errorf("%T: got %t, want %t", conn, got, want)
		}
	}
}

// hookedConn is a connector and its connection, which has a commit hook but refuses all statements.
type hookedConn[Result int | int32] struct {
	sqldriver.Connector
	sqldriver.Conn

	hook       func() Result
	statements int
}

// Connect wraps the connection, as a tracer would.
func (c *hookedConn[Result]) Connect(context.Context) (sqldriver.Conn, error) {
	return struct{ sqldriver.Conn }{c}, nil
}

func (c *hookedConn[Result]) Prepare(string) (sqldriver.Stmt, error) {
	c.statements++
	return nil, errRejected
}

func (*hookedConn[Result]) Close() error                            { return nil }
func (c *hookedConn[Result]) RegisterCommitHook(hook func() Result) { c.hook = hook }

func TestCommitHookRejectsCommitsUntilTheyAreAllowed(t *testing.T) {
	t.Parallel()
	checkCommitHook[int32](t) // modernc.org/sqlite
	checkCommitHook[int](t)   // mattn/go-sqlite3
}

func checkCommitHook[Result int | int32](t *testing.T) {
	t.Helper()
	client := new(hookedConn[Result])
	db := sqlx.NewDb(sql.OpenDB(client), "")
	defer db.Close()
	conn, err := db.Connx(t.Context())
	testenv.Must(t, err)
	defer conn.Close()

	guard := new(commitGuard)
	testenv.Must(t, guard.Start(t.Context(), conn))
	if !guard.IsEffective() || client.hook == nil {
		t.Fatalf("got effective=%t and a hook: %t, want both", guard.IsEffective(), client.hook != nil)
	}
	before := client.hook()
	guard.AllowCommit()
	if after := client.hook(); before == 0 || after != 0 {
		t.Errorf("the hook returned %d and then %d, want a rejection and then 0", before, after)
	}

	testenv.Must(t, guard.Stop(t.Context(), conn))
	if client.hook != nil || client.statements != 0 {
		t.Errorf("got a remaining hook: %t, and %d statements; want neither", client.hook != nil, client.statements)
	}
}

func TestTriggersCannotGuardAVirtualTable(t *testing.T) {
	t.Parallel()
	db := scriptdb.Open(t, scriptdb.Script{"pragma_table_list": scriptdb.Row(""), "CREATE TEMP TABLE": {}})
	if complete := new(guardTriggers).create(t.Context(), &sqlx.Conn{Conn: db.Borrow()}); complete {
		t.Error("the triggers count as complete")
	}
}

func TestFunctionWroteAfterARollbackOnlyIfAChangeIsConfirmed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		changed scriptdb.Reply
		want    bool
	}{
		"a change":       {scriptdb.Row(true), true},
		"no change":      {scriptdb.Row(false), false},
		"a failed query": {scriptdb.Reply{Rows: scriptdb.Row(true).Rows, RowsErr: errRejected}, false},
	} {
		db := scriptdb.Open(t, scriptdb.Script{"BEGIN": {}, "ROLLBACK": {}, "changes()": c.changed})
		tx, err := sqlx.NewDb(db.DB, "").BeginTxx(t.Context(), nil)
		testenv.Must(t, err)
		if got := wroteAfterRollback(t.Context(), sqlconn.StandardTx{Tx: tx}, false); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		testenv.Must(t, tx.Rollback())
	}
}
