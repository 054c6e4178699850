package tests_test

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

var errAway = errors.New("no connection")

// foreignDriver is a Go driver that this package does not know. It always fails to connect.
type foreignDriver struct{}

func (foreignDriver) Open(string) (sqldriver.Conn, error) { return nil, errAway }

func (foreignDriver) Connect(context.Context) (sqldriver.Conn, error) {
	return nil, errAway
}

func (d foreignDriver) Driver() sqldriver.Driver { return d }

func TestNewChecksItsOptions(t *testing.T) {
	t.Parallel()
	pool := openFile(t, filepath.Join(t.TempDir(), "x.db"))
	refused := map[string]idemsql.Option{
		"a nil option":                    nil,
		"a table name with a blank":       idemsql.WithTable("a b"),
		"a table name with a quote":       idemsql.WithTable(`a"; DROP TABLE x; --`),
		"an empty table name":             idemsql.WithTable(""),
		"a schema on SQLite":              idemsql.WithTable("main.records"),
		"a table name that begins with 1": idemsql.WithTable("1a"),
		"a reserved table name of SQLite": idemsql.WithTable("SQLite_x"),
		"a table name of 49 bytes":        idemsql.WithTable(strings.Repeat("a", 49)),
		"a negative sweep":                idemsql.WithSweep(-1),
		"a risk that does not exist":      idemsql.WithAcceptedRisk(0),
	}
	for what, o := range refused {
		if _, err := idemsql.New(t.Context(), pool, o); err == nil {
			t.Errorf("New accepted %s", what)
		}
	}
	if _, err := idemsql.New(t.Context(), (*sql.DB)(nil)); err == nil {
		t.Error("New accepted a nil *sql.DB")
	}
	if _, err := idemsql.New(t.Context(), (*sqlx.DB)(nil)); err == nil {
		t.Error("New accepted a nil *sqlx.DB")
	}
}

func TestNewReturnsTheErrorOfTheConnection(t *testing.T) {
	t.Parallel()
	away := sql.OpenDB(foreignDriver{})
	defer away.Close()
	if _, err := idemsql.New(t.Context(), away); !errors.Is(err, errAway) || errors.Is(err, driver.ErrBusy) {
		t.Errorf("got %v, want the connection's error without any retries", err)
	}
}

func TestOpenReturnsAStoreThatIsReadyForUse(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("sqlite", idemsql.SQLiteDSN(filepath.Join(t.TempDir(), "x.db")))
	testenv.Must(t, err)
	defer db.Close()
	s, err := idemsql.Open(t.Context(), db)
	testenv.Must(t, err)
	res, err := s.Claim(t.Context(), claimOf("x"))
	if err != nil || res.Decision != driver.DecisionClaimed || s.Capabilities().Name != "sqlite" {
		t.Errorf("the first claim on %s got %v, %v", s.Capabilities().Name, res.Decision, err)
	}
}

func TestStoresWithTheSameTableAndScopeOverlap(t *testing.T) {
	t.Parallel()
	a := setup(t)
	peer := setupAt(t, a.path)
	other := setupPool(t, a.path, a.db, idemsql.WithTable("other"))
	overlap := func(x, y driver.Driver, scope string) bool {
		return a.Overlaps(driver.OverlapParams{Scope: "s", Other: y, OtherScope: scope}).Overlap
	}
	switch {
	case !overlap(a.Store, a.Store, "s"), !overlap(a.Store, peer.Store, "s"):
		t.Error("a scope of one table does not overlap itself")
	case overlap(a.Store, a.Store, "t"):
		t.Error("two scopes overlap")
	case overlap(a.Store, other.Store, "s"):
		t.Error("two tables overlap")
	}
}

func TestStoreWorksWithoutPreparedStatements(t *testing.T) {
	t.Parallel()
	s := setup(t, idemsql.WithoutPreparedStatements())
	p := claimOf("a")
	s.mustClaim(p, driver.DecisionClaimed)
	s.mustComplete(p, "x")
	s.mustClaim(claimOf("a"), driver.DecisionCompleted)
	_, err := s.transact(t.Context(), claimOf("b"), effect("b"))
	testenv.Must(t, err)
	_, err = verify(s.Store)
	testenv.Must(t, err)
}
