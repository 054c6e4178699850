package tests_test

import (
	"context"
	sqldriver "database/sql/driver"
	"sync"

	"github.com/jmoiron/sqlx"
	"modernc.org/sqlite"
)

// begun maps the name of each insertForEver statement to the function to call when the statement
// starts.
var begun sync.Map

// registerBegun registers the SQL function test_begun. It must be called before the first
// connection is opened.
func registerBegun() {
	sqlite.MustRegisterScalarFunction("test_begun", 1, func(_ *sqlite.FunctionContext, args []sqldriver.Value) (sqldriver.Value, error) {
		if f, ok := begun.LoadAndDelete(args[0]); ok {
			f.(func())()
		}
		return int64(1), nil
	})
}

// insertForEver runs a statement on SQLite that only ends when it is cancelled. It calls f when
// SQLite has begun to execute the statement.
func insertForEver(ctx context.Context, tx *sqlx.Tx, f func()) error {
	name := newID()
	begun.Store(name, f)
	_, err := tx.ExecContext(ctx, "WITH RECURSIVE n(i) AS (SELECT test_begun(?) UNION ALL SELECT i + 1 FROM n) "+
		"INSERT INTO effects SELECT 'x' FROM n", name)
	return err
}
