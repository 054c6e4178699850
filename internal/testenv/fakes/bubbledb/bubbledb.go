// Package bubbledb opens SQLite databases whose clock follows that of a [testing/synctest] bubble.
package bubbledb

import (
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	_ "modernc.org/sqlite" // the driver

	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
)

// bubbleYear is the year in which the clock of each bubble starts.
const bubbleYear = 2000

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
	if time.Now().Year() == bubbleYear {
		return idemtest.OpenSQLite(tb, "sqlite", dsn)
	}
	db, err := sql.Open("sqlite", dsn)
	testenv.Must(tb, err)
	tb.Cleanup(func() { _ = db.Close() })
	return db
}
