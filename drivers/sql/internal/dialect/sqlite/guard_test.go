package sqlite

import (
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/scriptdb"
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
