package idemtest

import (
	"database/sql"
	"testing"

	"github.com/idem-go/idem/idemtest/internal/sqliteclock"
)

// OpenSQLite is like [sql.Open] for a SQLite database, but a store on it takes the time from [time.Now] instead of
// from SQLite. Call it inside a [testing/synctest] bubble, and leases, rerun windows, and retention periods end
// when your test sleeps, so days pass immediately:
//
//	synctest.Test(t, func(t *testing.T) {
//		db := idemtest.OpenSQLite(t, "sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "test.db")))
//		store, err := idemsql.Open(t.Context(), db)
//		...
//		time.Sleep(5 * 24 * time.Hour)
//		err = payments.ResumeOnce(t.Context())
//	})
//
// Import the SQLite driver yourself. OpenSQLite fails the test if it can't open the database, and closes the
// database when the test ends.
//
// Your own statements follow the bubble's clock only where they contain unixepoch('subsec'), so pass them
// time.Now() rather than using CURRENT_TIMESTAMP.
func OpenSQLite(tb testing.TB, driverName, dsn string) *sql.DB {
	tb.Helper()
	db, err := sqliteclock.Open(tb.Context(), driverName, dsn)
	if err != nil {
		tb.Fatalf("idemtest: OpenSQLite: %v", err)
	}
	tb.Cleanup(func() { _ = db.Close() })
	return db
}
