package tests_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestSQLiteDSNAcceptsAnyCharacterInAPath(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"plain.db", "with blank.db", "a?b.db", "a#b.db", "100%.db", "%41.db", "a&b=c.db", "ünï.db", "a+b;c.db", `a"b'c.db`,
		"file:x.db", "%2F.db",
	} {
		path := filepath.Join(t.TempDir(), name)
		db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
		db.MustExec("CREATE TABLE x (y)")
		testenv.Must(t, db.Close())
		if _, err := os.Stat(path); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestSQLiteDSNAcceptsARelativePath(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"a b.db", "./c?.db", "sub/d.db", "//" + t.TempDir() + "/e.db", "/" + t.TempDir() + "/f.db"} {
		testenv.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
		db.MustExec("CREATE TABLE x (y)")
		testenv.Must(t, db.Close())
		if _, err := os.Stat(path); err != nil {
			t.Errorf("%q: %v", path, err)
		}
	}
}

func TestDatabaseInMemoryIsSharedByTheConnectionsOfAPool(t *testing.T) {
	t.Parallel()
	a := setupDSN(t, "", idemsql.SQLiteDSN(":memory:"))
	b := setupDSN(t, "", idemsql.SQLiteDSN(":memory:"))
	a.mustClaim(claimOf("x"), driver.DecisionClaimed)
	b.mustClaim(claimOf("x"), driver.DecisionClaimed)
	first, err := a.db.Conn(t.Context())
	testenv.Must(t, err)
	defer first.Close()
	second, err := a.db.Conn(t.Context())
	testenv.Must(t, err)
	defer second.Close()
	var n int
	testenv.Must(t, second.QueryRowContext(t.Context(), "SELECT count(*) FROM idem_records").Scan(&n))
	if n != 1 {
		t.Errorf("another connection of the pool sees %d records, want 1", n)
	}
}

// If two processes switch a new file to the write-ahead log at once, SQLite refuses one without its
// busy timeout.
func TestNewWaitsWhileANewFileIsLocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "records.db")
		other := sqlx.MustOpen("sqlite", path)
		defer other.Close()
		tx := other.MustBegin()
		tx.MustExec("CREATE TABLE other (id TEXT)")
		time.AfterFunc(time.Second, func() { _ = tx.Rollback() })

		if _, err := idemsql.New(t.Context(), openFile(t, path)); err != nil {
			t.Errorf("got %v, want a store", err)
		}
		_ = tx.Rollback()
	})
}

// A database in memory disappears with its last connection.
func TestDatabaseInMemorySurvivesABatch(t *testing.T) {
	t.Parallel()
	b := setupDSN(t, "", idemsql.SQLiteDSN(":memory:"))
	b.db.SetMaxOpenConns(1)
	b.onlyFullBatches()
	claims := members("k")
	atOnce(claims, b.claimNew)
	if n := b.rows(); n != len(claims) {
		t.Errorf("got %d records, want %d", n, len(claims))
	}
}
