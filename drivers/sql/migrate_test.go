package idemsql

import (
	sqldriver "database/sql/driver"
	"errors"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func TestMigrationChangesNothingWithoutItsLock(t *testing.T) {
	t.Parallel()
	db := scriptedDatabase(t, MySQL.definition(), scriptdb.Script{"GET_LOCK": scriptdb.Row(0)})
	if err := (&migrator{db: db}).migrate(t.Context()); !errors.Is(err, errMigrating) {
		t.Errorf("got %v, want %v", err, errMigrating)
	}
}

func TestOnlyATableThatNeedsNoChangeIsUpToDate(t *testing.T) {
	t.Parallel()
	current := scriptdb.Script{"count(*)": scriptdb.Row(1), "max(version)": scriptdb.Row(1), "pragma_table_info": scriptdb.Row("owner")}
	for name, c := range map[string]struct {
		changes scriptdb.Script
		want    bool
	}{
		"current":          {nil, true},
		"no version row":   {scriptdb.Script{"max(version)": scriptdb.Row(0)}, false},
		"the first format": {scriptdb.Script{"pragma_table_info": scriptdb.Row("outcome")}, false},
		"an interrupted list of columns": {
			scriptdb.Script{"pragma_table_info": {Rows: [][]sqldriver.Value{{"owner"}}, RowsErr: errDiskFull}}, false,
		},
	} {
		db := scriptedDatabase(t, SQLite.definition(), current.With(c.changes))
		conn, err := db.pool.handle.Conn(t.Context())
		testenv.Must(t, err)
		if got := (&migrator{db: db}).isUpToDate(t.Context(), conn); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
		testenv.Must(t, conn.Close())
	}
}

func TestOrderOfColumnsShowsThatATableHadTheFirstFormat(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		columns []string
		want    bool
	}{{nil, false}, {[]string{"owner", "outcome"}, false}, {[]string{"outcome"}, true}, {[]string{"outcome", "owner"}, true}} {
		s := new(Store)
		s.migrator.setHadFirstFormat(c.columns)
		if got := firstFormatOf(s).MayHaveRecords(t.Context()); got != c.want {
			t.Errorf("%q: got %t, want %t", c.columns, got, c.want)
		}
	}
}

func firstFormatOf(s *Store) firstFormatDetector { return firstFormatDetector{migrator: &s.migrator} }
