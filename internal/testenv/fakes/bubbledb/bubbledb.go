// Package bubbledb opens SQLite databases whose clock follows that of a [testing/synctest] bubble.
package bubbledb

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"modernc.org/sqlite"

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// bubbleYear is the year in which the clock of each bubble starts.
const bubbleYear = 2000

func init() { //nolint:gochecknoinits // a function must be registered before any connection is opened
	sqlite.MustRegisterScalarFunction("bubble_clock", 0, func(*sqlite.FunctionContext, []driver.Value) (driver.Value, error) {
		return float64(time.Now().UnixMilli()) / 1000, nil
	})
}

// New is like [Open], for a new file.
func New(tb testing.TB) *sql.DB {
	tb.Helper()
	return Open(tb, filepath.Join(tb.TempDir(), "test.db"))
}

// Open opens an SQLite file until the end of the test. In a bubble, time passes for idem's
// statements when the test sleeps.
//
// Outside of a bubble, the database keeps its own clock.
func Open(tb testing.TB, file string) *sql.DB {
	tb.Helper()
	dsn := idemsql.SQLiteDSN(file)
	db, err := sql.Open("sqlite", dsn)
	testenv.Must(tb, err)
	if time.Now().Year() == bubbleYear {
		testenv.Must(tb, db.Close())
		db = sql.OpenDB(connector{driver: db.Driver(), dsn: dsn})
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db
}

type connector struct {
	driver driver.Driver
	dsn    string
}

func (c connector) Driver() driver.Driver { return c.driver }

func (c connector) Connect(context.Context) (driver.Conn, error) {
	conn, err := c.driver.Open(c.dsn)
	return bubbleConn{conn}, err
}

// bubbleConn replaces the clock in each statement. It has no method but Prepare that takes a
// statement.
type bubbleConn struct{ driver.Conn }

func (c bubbleConn) Prepare(query string) (driver.Stmt, error) {
	return c.Conn.Prepare(strings.ReplaceAll(query, "unixepoch('subsec')", "bubble_clock()"))
}
